// A test environment for the planner, with an in-memory store, a manual clock and fake agents that
// follow their orders instantly. Tests plan repeatedly until the cluster converges.

import type { Clock } from "../../../io/time/clock.ts";
import type { WorkerView } from "../../commands/api/api.ts";
import { workerView } from "../../commands/view/worker-view.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import {
  type AgentRecord,
  type OrderRecord,
  orderRecordSchema,
  type StateRecord,
  type WorkerRecord,
} from "../../shared/model/records.ts";
import {
  agentFeatures,
  type WorkerSpec,
  type WorkerSpecInput,
  workerSpecSchema,
} from "../../shared/model/worker-spec.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { type Action, explain, type Plan, plan } from "../plan/plan.ts";
import { ClusterState, plannerPrefixes } from "../state/cluster-state.ts";

export type TestSpec = Omit<WorkerSpecInput, "run"> & Partial<Pick<WorkerSpecInput, "run">>;
/**
 * The state that an instance reaches when its agent gets the order. Jobs end as "done" or
 * "crashed", and services as "exited" or "failed".
 */
export type ScriptedOutcome =
  | "ready"
  | "starting"
  | "blocked"
  | "failed"
  | "exited"
  | "done"
  | "crashed"
  | "restarting";

const maxRounds = 200;
const phases: Partial<Record<ScriptedOutcome, string>> = {
  ready: "running",
  blocked: "starting",
  restarting: "backoff",
  exited: "stopping",
};

export function specOf(input: TestSpec): WorkerSpec {
  return workerSpecSchema.parse({ run: { command: ["run"] }, ...input });
}

export class PlanWorld {
  nowMs = 1_000;
  wallMs = Date.UTC(2026, 0, 1, 12);
  readonly clock: Clock = {
    now: () => this.nowMs,
    wallNow: () => this.wallMs,
    setTimer: () => ({ cancel: () => {} }),
  };
  readonly store: MemoryStore;
  readonly cluster = new ClusterState();
  /**
   * Fates keyed by "worker", "worker/generation" or "worker/generation/slot". The default is
   * "ready".
   */
  readonly outcomes = new Map<string, ScriptedOutcome>();
  /** Agents that ignore their orders. */
  readonly idle = new Set<string>();
  readonly events: string[] = [];
  /** Setting it makes plans queue alerts, as a webhook does. */
  alertsSince: number | undefined;
  sendsResolved = false;
  #seen = 1;

  /** Clients of the store need a `storeClock` whose timers fire. */
  constructor(storeClock?: Clock) {
    this.store = new MemoryStore(storeClock ?? this.clock);
  }

  agent(name: string, facts: Partial<AgentRecord> = {}): void {
    const record: AgentRecord = {
      name,
      identity: name,
      host: name,
      version: "1",
      platform: "linux",
      features: [...agentFeatures],
      labels: {},
      startedAt: 0,
      reportedAt: 0,
      cpus: 4,
      memoryBytes: 2 ** 32,
      cpuUsed: 0,
      memoryUsedBytes: 0,
      diskBytes: 1,
      diskUsedBytes: 0,
      load: [0, 0, 0],
      ...facts,
    };
    this.put(keys.agent(name), record);
  }

  /** Deletes the agent's keys, as the expiry of its lease would. */
  loseAgent(name: string): void {
    const states = this.store.read([`${prefixes.states}${name}/`]).entries;
    this.store.commit(
      [],
      [{ delete: keys.agent(name) }, ...states.map(({ key }) => ({ delete: key }))],
    );
  }

  /** Creates the worker, or gives it a new generation. */
  worker(input: TestSpec, more: Partial<WorkerRecord> = {}): void {
    const spec = specOf(input);
    const before = this.record(spec.name);
    const generation = (before?.generation ?? 0) + 1;
    const record = { spec, generation, stopped: false, changedAt: 0, changedBy: "test", ...more };
    this.put(keys.worker(spec.name), record);
    const revision = { spec, generation: record.generation, at: 0, by: "test", reason: "test" };
    this.put(keys.revision(spec.name, record.generation), revision);
  }

  record(name: string): WorkerRecord | undefined {
    return this.json(keys.worker(name));
  }

  /** Modifies the worker's record without a new generation, for example to scale or stop it. */
  change(name: string, change: (record: WorkerRecord) => WorkerRecord): void {
    this.put(keys.worker(name), change(this.record(name) as WorkerRecord));
  }

  put(key: string, value: unknown): void {
    this.store.commit([], [{ put: key, value: JSON.stringify(value) }]);
  }

  json<Value>(key: string): Value | undefined {
    const entry = this.store.read([key]).entries.find((one) => one.key === key);
    return entry && (JSON.parse(Buffer.from(entry.value).toString()) as Value);
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.wallMs += ms;
  }

  plan(): Plan {
    this.#syncClusterState();
    return plan(this.cluster, this.now);
  }

  get now() {
    const { nowMs: ms, wallMs, alertsSince, sendsResolved } = this;
    return { ms, wallMs, alertsSince, sendsResolved };
  }

  explain(name: string): string {
    this.#syncClusterState();
    return explain(this.cluster, name, this.now).join(" ");
  }

  /** Computes and commits one plan. Returns false if there was nothing to do. */
  step(): boolean {
    const { actions, needs } = this.plan();
    if (needs.length > 0) this.cluster.cacheRevisions(needs, this.store.read(needs).entries);
    for (const action of actions) this.commitAction(action);
    return actions.length + needs.length > 0;
  }

  commitAction({ conditions, changes, event }: Action): boolean {
    const { committed } = this.store.commit(conditions, changes);
    if (committed && event) this.events.push(event.message);
    return committed;
  }

  /** Runs the planner and the agents until neither has anything to do. */
  settle(): void {
    for (let round = 0; round < maxRounds; round++) {
      const hasPlanned = this.step();
      const hasAgentActed = this.runAgents();
      if (!hasPlanned && !hasAgentActed) return;
    }
    throw new Error(
      `The cluster does not converge. Last events: ${this.events.slice(-5).join("; ")}`,
    );
  }

  /** Settles repeatedly while time passes, so that delays and `update.healthyMs` take effect. */
  run(rounds = 8, stepMs = 6_000): void {
    this.settle();
    for (let round = 0; round < rounds; round++) {
      this.pass(stepMs);
      this.settle();
    }
  }

  /** Lets the commands change this world's store. */
  get author(): Author {
    const { store } = this;
    const client: Pick<Store, "read" | "readKeys" | "commit"> = {
      read: async (prefixes) => store.read(prefixes),
      readKeys: async (wanted) => {
        const { revision, entries } = store.read(wanted);
        return { revision, entries: entries.filter(({ key }) => wanted.includes(key)) };
      },
      commit: async (conditions, changes) => store.commit(conditions, changes),
    };
    return {
      store: client as Store,
      by: "anna",
      now: () => this.wallMs,
      events: { write: async () => {} },
    };
  }

  view(name: string): WorkerView | undefined {
    this.#syncClusterState();
    return workerView(this.cluster, name, this.wallMs);
  }

  /** Lists the orders in the form "worker/slot@agent:generation". */
  get placed(): string[] {
    return this.orders.map(
      ({ agent, order }) => `${order.worker}/${order.slot}@${agent}:${order.generation}`,
    );
  }

  get orders(): { agent: string; order: OrderRecord; createRevision: number }[] {
    const { entries } = this.store.read([prefixes.orders]);
    const all = entries.map((entry) => ({
      agent: entry.key.slice(prefixes.orders.length).split("/")[0] as string,
      order: recordOf(orderRecordSchema, entry) as OrderRecord,
      createRevision: entry.createRevision,
    }));
    return all.sort((a, b) => (id(a.order) < id(b.order) ? -1 : 1));
  }

  /** Lets all agents act on their orders. Returns whether anything changed. */
  runAgents(): boolean {
    let hasChanged = false;
    for (const { agent, order } of this.orders) {
      const { worker, slot, generation } = order;
      if (this.idle.has(agent) || !this.json(keys.agent(agent))) continue;
      const names = [`${worker}/${generation}/${slot}`, `${worker}/${generation}`, worker];
      const fate = names.map((name) => this.outcomes.get(name)).find(Boolean) ?? "ready";
      const stateKey = keys.state(agent, worker, slot);
      const isOver = fate === "done" || fate === "crashed";
      if (order.stop || isOver) {
        const result = { worker, slot, generation, agent, endedAt: this.wallMs };
        const value = JSON.stringify({ ...result, succeeded: fate === "done" });
        const key = keys.result(worker, slot, generation);
        const changes = [keys.order(agent, worker, slot), keys.claim(worker, slot), stateKey];
        this.store.commit(
          [],
          [...changes.map((one) => ({ delete: one })), ...(isOver ? [{ put: key, value }] : [])],
        );
        hasChanged = true;
        continue;
      }
      const isReady = fate === "ready";
      const restarts = fate === "restarting" ? 5 : 0;
      const phase = phases[fate] ?? fate;
      const state: StateRecord = {
        worker,
        slot,
        generation,
        ready: isReady,
        restarts,
        ...(isReady && { pid: 1 }),
        phase: phase as StateRecord["phase"],
        message: isReady ? "" : `it is ${fate}`,
        cpuUsed: 0,
        memoryBytes: 0,
        ...(fate === "blocked" && { isBlocked: true }),
        ...(fate === "exited" && { isDone: true }),
        ...(["failed", "backoff"].includes(phase) && { lastLines: [`words of ${generation}`] }),
      };
      if (JSON.stringify(this.json(stateKey)) === JSON.stringify(state)) continue;
      this.put(stateKey, state);
      hasChanged = true;
    }
    return hasChanged;
  }

  #syncClusterState(): void {
    const events = this.store.eventsAfter(this.#seen, prefixes.all);
    this.#seen = this.store.revision;
    const ours = events.filter(({ entry }) =>
      plannerPrefixes.some((one) => entry.key.startsWith(one)),
    );
    this.cluster.apply(ours, this.nowMs);
  }
}

function id({ worker, slot }: OrderRecord): string {
  return `${worker}/${slot.padStart(6)}`;
}
