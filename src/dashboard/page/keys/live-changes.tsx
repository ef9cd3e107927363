// A live feed of the changes under a prefix, newest first.

import { useRef, useState } from "preact/hooks";
import type { ChangesEvent, ErrorReply, WatchedChange } from "../../api.ts";
import { Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatClock } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { useEvents } from "../lib/use-events.ts";
import { valuePreview } from "./value-text.ts";

interface FeedItem extends WatchedChange {
  readonly id: number;
  readonly at: number;
}

const maxShown = 200;
/** Minimum interval between renders, however fast changes arrive. */
const renderIntervalMs = 250;

interface LiveChangesProps {
  readonly prefix: string;
  readonly onChanged: () => void;
}

export function LiveChanges({ prefix, onChanged }: LiveChangesProps) {
  const [shown, setShown] = useState<readonly FeedItem[]>([]);
  const [isPaused, setPaused] = useState(false);
  const [problem, setProblem] = useState<ErrorReply>();
  const isForbidden = problem?.code === "forbidden";
  const pending = useRef<FeedItem[]>([]);
  const lastId = useRef(0);
  const flush = () => {
    const added = pending.current.reverse();
    pending.current = [];
    setShown((before) => [...added, ...before].slice(0, maxShown));
    onChanged();
  };
  const connection = useEvents(
    isPaused || isForbidden ? undefined : withQuery("/api/watch", { prefix }),
    {
      changes: ({ changes }: ChangesEvent) => {
        const at = Date.now();
        if (pending.current.length === 0) setTimeout(flush, renderIntervalMs);
        pending.current.push(...changes.map((change) => ({ ...change, at, id: ++lastId.current })));
        pending.current = pending.current.slice(-maxShown);
      },
      problem: (reply: ErrorReply) => setProblem(reply),
    },
  );
  // Render nothing here, because the key list already shows which prefixes the user may read.
  if (isForbidden || connection === "forbidden") return null;
  return (
    <section class="card live" aria-label="Live changes">
      <header>
        <h2>Live changes</h2>
        <Pill tone={isPaused ? "quiet" : connection === "open" ? "good" : "busy"}>
          {isPaused ? "Paused" : connection === "open" ? "Live" : "Connecting"}
        </Pill>
        <button type="button" class="link" onClick={() => setPaused(!isPaused)}>
          {isPaused ? "Resume" : "Pause"}
        </button>
      </header>
      {problem && <Notice tone="bad">{problem.message}</Notice>}
      {shown.length === 0 ? (
        <p class="hint">
          Nothing has changed {prefix === "" ? "" : `under ${prefix} `}since this page was opened.
          Select a key to see its value.
        </p>
      ) : (
        <ol class="feed">
          {shown.map((change) => (
            <li key={change.id} class={change.type}>
              <time class="number">{formatClock(change.at)}</time>
              <a href={linkTo(["keys"], { prefix, key: change.key })}>{change.key}</a>
              <span class="preview">{change.value ? valuePreview(change.value) : "deleted"}</span>
            </li>
          ))}
        </ol>
      )}
    </section>
  );
}
