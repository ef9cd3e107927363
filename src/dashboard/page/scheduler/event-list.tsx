// What happened, in whole sentences, newest first.

import type { EventView } from "../../../scheduler/transfer/api.ts";
import { formatClock, formatDate } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { Sentence } from "../parts/sentence.tsx";

interface EventListProps {
  /** In the order of time. */
  readonly events: readonly EventView[];
}

export function EventList({ events }: EventListProps) {
  return (
    <ol class="events">
      {events.toReversed().map((event) => (
        <li key={event.id}>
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
            <Sentence text={event.message} />
          </span>
        </li>
      ))}
    </ol>
  );
}
