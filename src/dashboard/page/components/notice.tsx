// Status messages: banners, the loading indicator and empty states.

import type { ComponentChildren } from "preact";
import { probeProblem } from "../lib/freshness.ts";
import type { RequestFailure } from "../lib/request.ts";
import { useStore } from "../lib/store.ts";
import { Command } from "./command.tsx";

interface NoticeProps {
  readonly tone?: "bad" | "warn" | "info";
  readonly children: ComponentChildren;
}

export function Notice({ tone = "info", children }: NoticeProps) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

/**
 * Shows a failed request, or nothing if `failure` is undefined. `isStale` adds a note that the data
 * below is out of date. A notice that sets it, even to false, leaves an outage to the page's banner.
 */
export function FailureNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isStale?: boolean;
}) {
  const { failure, isStale } = props;
  const hasBanner = useStore(probeProblem) !== undefined;
  if (!failure || failure.code === "signed-out") return null;
  if (hasBanner && isStale !== undefined && failure.code !== "forbidden") return null;
  return (
    <Notice tone={failure.code === "forbidden" ? "info" : "bad"}>
      <strong>{failure.message}</strong>
      {failure.hint && (
        <span>
          {" "}
          <Sentence text={failure.hint} />
        </span>
      )}
      {isStale && <span> The data shown may be out of date.</span>}
    </Notice>
  );
}

/** A loading indicator. It appears only after a delay, so fast loads do not flicker. */
export function Loading({ text = "Loading" }: { readonly text?: string }) {
  return (
    <p class="loading" role="status">
      {text} …
    </p>
  );
}

interface EmptyProps {
  readonly title: string;
  readonly children?: ComponentChildren;
  readonly command?: string;
}

/** An empty state, which explains what would appear here and how to create it. */
export function Empty({ title, children, command }: EmptyProps) {
  return (
    <div class="empty">
      <h2>{title}</h2>
      {children && <p>{children}</p>}
      {command && <Command text={command} />}
    </div>
  );
}

/** Renders a message from the server, formatting text between backticks as code. */
export function Sentence({ text }: { readonly text: string }) {
  return (
    <>
      {text
        .split(/`([^`]+)`/)
        .map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}
    </>
  );
}
