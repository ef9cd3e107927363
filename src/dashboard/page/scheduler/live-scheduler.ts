// The state behind all scheduler pages, kept current by one event stream. The state outlives the
// pages, so they render immediately when the user returns to them.

import { useEffect, useState } from "preact/hooks";
import type { AgentView, EventView, WorkerView } from "../../../scheduler/commands/api/api.ts";
import type { WatchEvents } from "../../../scheduler/commands/api/monitoring-api.ts";
import { confirmedAt, streamProblem, useKeptData } from "../lib/freshness.ts";
import { session } from "../lib/request.ts";
import { Store, useStore } from "../lib/store.ts";
import { type ConnectionState, useEvents } from "../lib/use-events.ts";

export interface SchedulerState {
  readonly workers: ReadonlyMap<string, WorkerView>;
  readonly agents: ReadonlyMap<string, AgentView>;
  /** Recent events, oldest first. */
  readonly events: readonly EventView[];
  /**
   * The error that keeps the server from reaching the store, if any. While it is set, the state may
   * be stale.
   */
  readonly storeProblem?: string | undefined;
}

const maxEvents = 500;
const state = new Store<SchedulerState | undefined>(undefined);
/** The browser's time until which a page has kept the state current. */
let currentUntil: number | undefined;

// Clear the state on sign-out, because the next user may not be allowed to see it.
session.listen((view) => {
  if (view?.state === "signed-out") state.set(undefined);
});

/** Subscribes to the scheduler's state, which is undefined until the first snapshot arrives. */
export function useScheduler(): {
  readonly state: SchedulerState | undefined;
  connection: ConnectionState;
} {
  const [hasSnapshot, setHasSnapshot] = useState(false);
  const connection = useEvents("/manage/watch", {
    snapshot({ workers, agents, events }: WatchEvents["snapshot"]) {
      state.set({ workers: byName(workers), agents: byName(agents), events });
      currentUntil = Date.now();
      setHasSnapshot(true);
    },
    worker: (worker: WatchEvents["worker"]) =>
      change(({ workers }) => ({ workers: withOne(workers, worker) })),
    "worker-gone": ({ name }: WatchEvents["worker-gone"]) =>
      change(({ workers }) => ({ workers: without(workers, name) })),
    agent: (agent: WatchEvents["agent"]) =>
      change(({ agents }) => ({ agents: withOne(agents, agent) })),
    "agent-gone": ({ name }: WatchEvents["agent-gone"]) =>
      change(({ agents }) => ({ agents: without(agents, name) })),
    event: (event: WatchEvents["event"]) =>
      change(({ events }) => ({ events: [...events, event].slice(-maxEvents) })),
    store: ({ connected, message }: WatchEvents["store"]) =>
      change(() => ({ storeProblem: connected ? undefined : message })),
  });
  const known = useStore(state);
  const problem = problemOf(connection, known?.storeProblem);
  useEffect(() => {
    streamProblem.set(problem);
    return () => streamProblem.set(undefined);
  }, [problem]);
  useEffect(
    () => (hasSnapshot ? confirmedAt.listen((at) => (currentUntil = at)) : undefined),
    [hasSnapshot],
  );
  useKeptData(known && !hasSnapshot ? currentUntil : undefined);
  return { state: connection === "forbidden" ? undefined : known, connection };
}

function problemOf(connection: ConnectionState, storeProblem: string | undefined) {
  if (connection === "broken") {
    return "The connection to the server was lost. This page will reconnect automatically.";
  }
  if (connection === "forbidden" || storeProblem === undefined) return undefined;
  return `The store is unavailable: ${storeProblem}`;
}

function change(work: (state: SchedulerState) => Partial<SchedulerState>): void {
  const before = state.value ?? { workers: new Map(), agents: new Map(), events: [] };
  state.set({ ...before, ...work(before) });
}

function byName<View extends { readonly name: string }>(views: readonly View[]): Map<string, View> {
  return new Map(views.map((view) => [view.name, view]));
}

function withOne<View extends { readonly name: string }>(
  views: ReadonlyMap<string, View>,
  view: View,
): Map<string, View> {
  const isNew = !views.has(view.name);
  const all = new Map(views).set(view.name, view);
  return isNew ? new Map([...all].sort(([a], [b]) => (a < b ? -1 : 1))) : all;
}

function without<View>(views: ReadonlyMap<string, View>, name: string): Map<string, View> {
  const rest = new Map(views);
  rest.delete(name);
  return rest;
}
