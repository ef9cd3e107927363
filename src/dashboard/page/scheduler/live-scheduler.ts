// All that the scheduler's pages show, kept up to date by one stream from the server. It stays when one leaves these
// pages, so that they are full at once when one comes back.

import type {
  AgentView,
  EventView,
  WatchEvents,
  WorkerView,
} from "../../../scheduler/transfer/api.ts";
import { session } from "../lib/request.ts";
import { Store, useStore } from "../lib/store.ts";
import { type LineState, useEvents } from "../lib/use-events.ts";

export interface SchedulerState {
  readonly workers: ReadonlyMap<string, WorkerView>;
  readonly agents: ReadonlyMap<string, AgentView>;
  /** In the order of time. */
  readonly events: readonly EventView[];
  /** Why what is shown may be old; undefined when it is not. */
  readonly storeProblem?: string | undefined;
}

const maxEvents = 500;
const state = new Store<SchedulerState | undefined>(undefined);

// It is one person's: the next who signs in may not be allowed to see it.
session.listen((view) => {
  if (view?.state === "signed-out") state.set(undefined);
});

/** Undefined until the server has told for the first time. */
export function useScheduler(): { readonly state: SchedulerState | undefined; line: LineState } {
  const line = useEvents("/manage/watch", {
    snapshot: ({ workers, agents, events }: WatchEvents["snapshot"]) =>
      state.set({ workers: byName(workers), agents: byName(agents), events }),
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
  return { state: line === "forbidden" ? undefined : known, line };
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
