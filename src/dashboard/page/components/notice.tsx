// Banners for errors, warnings and information.

import type { ComponentChildren } from "preact";
import type { RequestFailure } from "../lib/request.ts";
import { Sentence } from "./sentence.tsx";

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
 * below is out of date.
 */
export function FailureNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isStale?: boolean;
}) {
  const { failure, isStale } = props;
  if (!failure || failure.code === "signed-out") return null;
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
