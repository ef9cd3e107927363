// A list of scheduler events, newest first.

import type { EventView } from "../../../scheduler/commands/api/api.ts";
import { Sentence } from "../components/notice.tsx";
import { formatClock, formatDate } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { withoutName } from "./slot-names.ts";

interface EventListProps {
  /** The events, oldest first. */
  readonly events: readonly EventView[];
}

export function EventList({ events }: EventListProps) {
  return (
    <ol class="events">
      {events.toReversed().map((event) => (
        <li key={event.id} class={toneOf(event)}>
          <time
            class="number"
            dateTime={new Date(event.at).toISOString()}
            title={formatDate(event.at)}
          >
            {formatClock(event.at)}
          </time>
          <span class="event-about" title={event.worker ?? event.agent}>
            {event.worker && <a href={linkTo(["workers", event.worker])}>{event.worker}</a>}
            {!event.worker && event.agent && (
              <a href={linkTo(["agents", event.agent])}>{event.agent}</a>
            )}
          </span>
          <span>
            <Sentence text={withoutName(event.message, event.worker)} />
          </span>
        </li>
      ))}
    </ol>
  );
}

/** Returns the CSS class that highlights failures and user changes among routine events. */
function toneOf({ kind }: EventView): string | undefined {
  if (kind === "change") return "changed";
  const isTrouble = ["failed", "lost", "restarting", "unready", "roll-back"].includes(kind);
  return isTrouble ? "troubled" : undefined;
}
