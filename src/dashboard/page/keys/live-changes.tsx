// A live feed of the changes under a prefix, newest first. Secrets are masked, and the
// scheduler's own keys are hidden unless the user asks for them or browses their prefix.

import { useRef, useState } from "preact/hooks";
import type { ChangesEvent, ErrorReply, WatchedChange } from "../../api.ts";
import { includesSchedulerKeys, isSchedulerKey } from "../../scheduler-keys.ts";
import { Checkbox } from "../components/controls.tsx";
import { Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatClock, formatNumberOf } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { useEvents } from "../lib/use-events.ts";
import { visibleText } from "../lib/visible-text.ts";
import { type KeyListing, linkToKeys } from "./key-listing.ts";
import { valuePreview } from "./value-text.ts";

interface FeedItem extends WatchedChange {
  readonly id: number;
  readonly at: number;
}

const maxShown = 200;
/** Minimum interval between renders, however fast changes arrive. */
const renderIntervalMs = 250;

interface LiveChangesProps {
  readonly listing: KeyListing;
  readonly onChanged: () => void;
}

export function LiveChanges({ listing, onChanged }: LiveChangesProps) {
  const { prefix } = listing;
  const [isPaused, setPaused] = useState(false);
  const [showsScheduler, setShowsScheduler] = useState(false);
  const [problem, setProblem] = useState<ErrorReply>();
  const isForbidden = problem?.code === "forbidden";
  const hasFilter = includesSchedulerKeys(prefix);
  const isFiltered = hasFilter && !showsScheduler;
  const { items, hidden, add } = useFeed(onChanged);
  const shown = isFiltered ? items.filter(({ key }) => !isSchedulerKey(key)) : items;
  const query = { prefix, mask: "true", hideScheduler: isFiltered ? "true" : undefined };
  const connection = useEvents(
    isPaused || isForbidden ? undefined : withQuery("/api/watch", query),
    { changes: add, problem: (reply: ErrorReply) => setProblem(reply) },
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
      {hasFilter && (
        <Checkbox isChecked={showsScheduler} onChange={setShowsScheduler}>
          Show the scheduler's keys
          {isFiltered && hidden > 0 && (
            <span class="muted"> ({formatNumberOf(hidden, "change")} hidden)</span>
          )}
        </Checkbox>
      )}
      {problem && <Notice tone="bad">{problem.message}</Notice>}
      {shown.length === 0 ? (
        <p class="hint">
          Nothing {hidden > 0 && "else "}has changed{" "}
          {prefix === "" ? "" : `under ${visibleText(prefix)} `}since this page was opened. Select a
          key to see its value.
        </p>
      ) : (
        <ol class="plain feed">
          {shown.map((change) => (
            <li key={change.id} class={change.type}>
              <time class="number">{formatClock(change.at)}</time>
              <a href={linkToKeys(listing, change.key)}>{change.key}</a>
              <span class="preview">{change.value ? valuePreview(change.value) : "deleted"}</span>
            </li>
          ))}
        </ol>
      )}
    </section>
  );
}

/** Collects the latest changes, and counts those that the server has left out. */
function useFeed(onChanged: () => void) {
  const [feed, setFeed] = useState({ items: [] as readonly FeedItem[], hidden: 0 });
  const pending = useRef<{ items: FeedItem[]; hidden: number } | undefined>(undefined);
  const lastId = useRef(0);
  const flush = () => {
    const { items = [], hidden = 0 } = pending.current ?? {};
    pending.current = undefined;
    setFeed((before) => ({
      items: [...items.toReversed(), ...before.items].slice(0, maxShown),
      hidden: before.hidden + hidden,
    }));
    onChanged();
  };
  const add = ({ changes, hidden = 0 }: ChangesEvent) => {
    if (!pending.current) setTimeout(flush, renderIntervalMs);
    const before = pending.current ?? { items: [], hidden: 0 };
    const at = Date.now();
    const added = changes.map((change) => ({ ...change, at, id: ++lastId.current }));
    pending.current = {
      items: [...before.items, ...added].slice(-maxShown),
      hidden: before.hidden + hidden,
    };
  };
  return { ...feed, add };
}
