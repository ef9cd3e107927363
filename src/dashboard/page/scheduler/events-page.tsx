// The page that lists recent events of all workers and agents.

import { useState } from "preact/hooks";
import { SearchField } from "../components/controls.tsx";
import { Header } from "../components/header.tsx";
import { Empty } from "../components/notice.tsx";
import { EventList } from "./event-list.tsx";
import { useScheduler } from "./live-scheduler.ts";
import { SchedulerNotice } from "./scheduler-notice.tsx";

export function EventsPage() {
  const { state, connection } = useScheduler();
  const [search, setSearch] = useState("");
  const wanted = search.toLowerCase();
  const events = (state?.events ?? []).filter(({ worker = "", agent = "", kind, message }) =>
    `${worker} ${agent} ${kind} ${message}`.toLowerCase().includes(wanted),
  );
  return (
    <>
      <Header title="Events" lead="Recent worker and agent events, newest first">
        {state && <SearchField value={search} onInput={setSearch} label="Worker, agent or text" />}
      </Header>
      <SchedulerNotice state={state} connection={connection} />
      {state && state.events.length === 0 && (
        <Empty title="No events yet">
          Worker starts, exits, restarts and moves are listed here for one day.
        </Empty>
      )}
      {search !== "" && events.length === 0 && <p class="hint">No event contains “{search}”.</p>}
      {events.length > 0 && (
        <section class="card" aria-label="Events">
          <EventList events={events} />
        </section>
      )}
    </>
  );
}
