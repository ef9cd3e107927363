// The workers page: the searchable list of workers and the button that creates one.

import { useLayoutEffect, useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { SearchField } from "../components/controls.tsx";
import { Header } from "../components/header.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatNumberOf } from "../lib/format.ts";
import { listenForShortcuts } from "../lib/shortcuts.ts";
import { useNow } from "../lib/timer-hooks.ts";
import { useMayChangeWorker } from "../lib/use-permissions.ts";
import { useScheduler } from "../scheduler/live-scheduler.ts";
import { SchedulerNotice } from "../scheduler/scheduler-notice.tsx";
import { isUnhealthy } from "../scheduler/worker-health.ts";
import { NewWorker } from "./new-worker.tsx";
import { WorkerTable } from "./worker-table.tsx";

export function WorkersPage() {
  const { state, connection } = useScheduler();
  const [search, setSearch] = useState("");
  const [isNewOpen, setNewOpen] = useState(false);
  const now = useNow();
  const mayCreate = useMayChangeWorker() && connection !== "forbidden";
  useLayoutEffect(() => listenForShortcuts({ n: () => setNewOpen(mayCreate) }), [mayCreate]);
  const all = [...(state?.workers.values() ?? [])];
  const workers = all.filter(({ name, status }) =>
    `${name} ${status}`.toLowerCase().includes(search.toLowerCase()),
  );
  return (
    <>
      <Header title="Workers" lead={state && <Summary workers={all} />}>
        {all.length > 0 && <SearchField value={search} onInput={setSearch} label="Name or state" />}
        {mayCreate && (
          <button type="button" class="primary" onClick={() => setNewOpen(true)}>
            <Icon name="plus" /> New worker
          </button>
        )}
      </Header>
      <SchedulerNotice state={state} connection={connection} />
      {state && all.length === 0 && (
        <Empty
          title="No workers yet"
          command="portal worker create hello --count 2 -- node hello.js"
        >
          A worker is a program that Portal keeps running on one or more machines.{" "}
          <code>portal worker import</code> imports workers from pm2, supervisord and other tools.
          To create one, press <kbd>n</kbd> or run:
        </Empty>
      )}
      {workers.length > 0 && <WorkerTable workers={workers} now={now} />}
      {all.length > 0 && workers.length === 0 && (
        <p class="hint">No worker name or state contains “{search}”.</p>
      )}
      {isNewOpen && <NewWorker onClose={() => setNewOpen(false)} />}
    </>
  );
}

function Summary({ workers }: { readonly workers: readonly WorkerView[] }) {
  const ready = workers.reduce((sum, worker) => sum + worker.ready, 0);
  const unhealthy = workers.filter((worker) => isUnhealthy(worker, Date.now())).length;
  return (
    <>
      {unhealthy > 0 && <Pill tone="warn">{unhealthy} unhealthy</Pill>}{" "}
      {formatNumberOf(workers.length, "worker")}, {formatNumberOf(ready, "instance")} ready
    </>
  );
}
