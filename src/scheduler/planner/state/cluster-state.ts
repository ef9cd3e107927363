// An in-memory index of the scheduler's keys by worker and agent, updated incrementally. Plans and
// views are computed from it. Timestamps record when this process saw a change, so no decision
// depends on another machine's clock.

import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import {
  type OpenAlertRecord,
  type OutageRecord,
  openAlertRecordSchema,
  outageRecordSchema,
} from "../../shared/model/alerts.ts";
import { type BackupRecord, backupRecordSchema } from "../../shared/model/backups.ts";
import { type ListenerRecord, listenerRecordSchema } from "../../shared/model/endpoint-records.ts";
import { type DataRecord, dataRecordSchema } from "../../shared/model/kept-data.ts";
import { keys, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import { isName } from "../../shared/model/names.ts";
import {
  type AccessRecord,
  type AgentRecord,
  accessRecordSchema,
  agentRecordSchema,
  claimRecordSchema,
  type DeploymentRecord,
  type DrainRecord,
  deploymentRecordSchema,
  drainRecordSchema,
  type ResultRecord,
  type RevisionRecord,
  resultRecordSchema,
  revisionRecordSchema,
  type ScheduleRecord,
  type SetbackRecord,
  type StateRecord,
  scheduleRecordSchema,
  setbackRecordSchema,
  stateRecordSchema,
  type WorkerRecord,
  workerRecordSchema,
} from "../../shared/model/records.ts";
import { describeExcess } from "../../shared/model/worker-spec.ts";
import { parseKnownPart, parseRecord } from "../../shared/store/record.ts";
import type { Entry, KeyChange, Store } from "../../shared/store/store.ts";
import { type OrderFacts, orderFactsSchema } from "./order-facts.ts";

/** The key prefixes that must be read or watched to maintain a ClusterState. */
export const clusterStatePrefixes = [
  prefixes.workers,
  prefixes.deployments,
  prefixes.agents,
  prefixes.accesses,
  prefixes.drains,
  prefixes.data,
  prefixes.backups,
  prefixes.claims,
  prefixes.orders,
  prefixes.states,
  prefixes.listeners,
  prefixes.results,
  prefixes.schedules,
  prefixes.setbacks,
  prefixes.outages,
  tokenKeys.marks,
] as const;

/** The prefixes that the planner itself needs. Views do not depend on the open alerts. */
export const plannerPrefixes = [...clusterStatePrefixes, prefixes.openAlerts] as const;

/** A parsed record, with the store entry that it came from. */
export interface Observed<Value> {
  readonly value: Value;
  readonly entry: Entry;
  /** When this version of the record was first seen, on this process's clock. */
  readonly seenMs: number;
}

/** The claim, order and reported state of one slot. At least one of them exists. */
export interface Allocation {
  readonly worker: string;
  readonly slot: string;
  claim?:
    | Observed<{ readonly agent: string; readonly isStarted?: boolean | undefined }>
    | undefined;
  order?: (Observed<OrderFacts> & { readonly agent: string }) | undefined;
  /** The entry under the order's key, if it cannot be parsed. */
  corruptOrder?: Entry | undefined;
  state?: (StateRecord & { readonly agent: string }) | undefined;
  /** Since when this process has seen the instance continuously ready. */
  readySeenMs?: number | undefined;
  /** Since when this process has seen the agent report a suspicion. */
  suspicionSeenMs?: number;
  /** When this process last saw an installation of the instance's code end. */
  installedSeenMs?: number;
}

export interface Result extends ResultRecord {
  readonly key: string;
  readonly createRevision: number;
  readonly entry: Entry;
}

export interface WorkerState {
  readonly name: string;
  /** Undefined if the worker was deleted, does not exist yet or is unreadable. */
  record?: Observed<WorkerRecord> | undefined;
  /**
   * True if the record exists but is too large or has a format that this version does not know. The
   * planner then leaves the worker alone.
   */
  isUnreadable: boolean;
  /**
   * The record for display. Unlike `record`, it is also set if the record parses but the planner
   * ignores it.
   */
  written?: Observed<WorkerRecord> | undefined;
  deployment?: Observed<DeploymentRecord> | undefined;
  schedule?: Observed<ScheduleRecord> | undefined;
  outage?: Observed<OutageRecord> | undefined;
  readonly slots: Map<string, Allocation>;
  readonly setbacks: Map<string, Observed<SetbackRecord>>;
  /** Job results by store key. */
  readonly results: Map<string, Result>;
}

export interface AgentState {
  readonly name: string;
  readonly createRevision: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly features: readonly string[];
  readonly cpus: number;
  readonly memoryBytes: number;
  /** Undefined if the record cannot be parsed. */
  readonly record: AgentRecord | undefined;
}

export class ClusterState {
  readonly workers = new Map<string, WorkerState>();
  /** Registered agents by name. */
  readonly agents = new Map<string, AgentState>();
  /** Access records by agent, including those of agents that are no longer registered. */
  readonly accesses = new Map<string, Observed<AccessRecord>>();
  /** The marks of the apps that a deploy token has changed, by app. */
  readonly marks = new Map<string, Entry>();
  /** Drain records by agent. */
  readonly drains = new Map<string, DrainRecord>();
  /** The location of kept data by worker, including deleted workers. */
  readonly data = new Map<string, DataRecord>();
  /** The entries of those records that report a problem for which no alert has been queued. */
  readonly unreportedData = new Map<string, Entry>();
  /** Backup records by agent. It is empty if the servers have no backups. */
  readonly backups = new Map<string, Observed<BackupRecord>>();
  /** Listener records by worker and agent. `seenMs` is when their addresses last changed. */
  readonly listeners = new Map<string, Map<string, Observed<ListenerRecord>>>();
  /** The alerts that have not ended, by key. */
  readonly openAlerts = new Map<string, Observed<OpenAlertRecord>>();
  /** The results of `dependenciesOf` by worker. A change of any worker's record clears them. */
  readonly dependencies = new Map<string, ReadonlyMap<string, string>>();
  /**
   * Revision records that plans have requested, by key. An undefined value means that the key does
   * not exist.
   */
  readonly #revisions = new Map<string, RevisionRecord | undefined>();

  /**
   * Applies changes from the store. Returns true if they can affect a plan, which usage reports do
   * not.
   */
  apply(changes: readonly KeyChange[], nowMs: number): boolean {
    let affectsPlan = false;
    for (const { type, entry } of changes) {
      const end = entry.key.indexOf("/", prefixes.all.length) + 1;
      const apply = appliers.get(entry.key.slice(0, end));
      if (!apply) continue;
      const names = entry.key.slice(end).split("/");
      // Ignore unrelated keys under the prefix, such as a user's note below a worker's key.
      if (
        names.length !== (segmentCounts.get(entry.key.slice(0, end)) ?? 1) ||
        !names.every(isName)
      ) {
        continue;
      }
      if (apply(this, type === "put" ? entry : undefined, { names, key: entry.key, nowMs })) {
        affectsPlan = true;
      }
    }
    return affectsPlan;
  }

  worker(name: string): WorkerState {
    let worker = this.workers.get(name);
    if (!worker) {
      worker = {
        name,
        isUnreadable: false,
        slots: new Map(),
        setbacks: new Map(),
        results: new Map(),
      };
      this.workers.set(name, worker);
    }
    return worker;
  }

  /** Caches the revision records that a plan requested in `needs`. */
  cacheRevisions(requested: readonly string[], entries: readonly Entry[]): void {
    for (const key of requested) {
      const entry = entries.find((one) => one.key === key);
      this.#revisions.set(key, entry && parseRecord(revisionRecordSchema, entry));
    }
  }

  /**
   * Returns a cached revision record, `"unknown"` if it has not been read yet, or undefined if it
   * no longer exists.
   */
  revision(worker: string, generation: number): RevisionRecord | undefined | "unknown" {
    const key = keys.revision(worker, generation);
    return this.#revisions.has(key) ? this.#revisions.get(key) : "unknown";
  }

  /** Drops a worker's cached revisions. Called when the worker's record changes. */
  forgetRevisions(worker: string): void {
    if (this.#revisions.size === 0) return;
    const prefix = keys.revision(worker, 1).slice(0, -10);
    for (const key of this.#revisions.keys()) {
      if (key.startsWith(prefix)) this.#revisions.delete(key);
    }
  }
}

/** Builds a ClusterState from a single read, for callers that do not watch. */
export function clusterStateOf(entries: readonly Entry[], nowMs = Date.now()): ClusterState {
  const cluster = new ClusterState();
  cluster.apply(
    entries.map((entry) => ({ type: "put", entry })),
    nowMs,
  );
  return cluster;
}

/** Returns the name of the agent that owns the slot. */
export function agentOf({ claim, order, state }: Allocation): string {
  return claim?.value.agent ?? order?.agent ?? state?.agent ?? "";
}

/** Number of key segments after each prefix. Prefixes that are not listed have one. */
const segmentCounts: ReadonlyMap<string, number> = new Map([
  [prefixes.claims, 2],
  [prefixes.setbacks, 2],
  [prefixes.listeners, 2],
  [prefixes.orders, 3],
  [prefixes.states, 3],
  [prefixes.results, 3],
  [prefixes.openAlerts, 3],
]);

interface KeyContext {
  /** The key's segments after its prefix. */
  readonly names: readonly string[];
  readonly key: string;
  readonly nowMs: number;
}

/**
 * Applies the change of one key, and returns whether it can affect a plan. `entry` is undefined for
 * a deletion.
 */
type Applier = (cluster: ClusterState, entry: Entry | undefined, place: KeyContext) => boolean;

const appliers: ReadonlyMap<string, Applier> = new Map<string, Applier>([
  [
    prefixes.workers,
    (cluster, entry, { names: [name = ""], nowMs }) => {
      cluster.forgetRevisions(name);
      cluster.dependencies.clear();
      const observed = observe(workerRecordSchema, entry, nowMs);
      const record = observed && isPlannable(name, observed) ? observed : undefined;
      const known = entry && !observed && parseKnownPart(workerRecordSchema, entry);
      cluster.worker(name).written = known ? { value: known, entry, seenMs: nowMs } : observed;
      cluster.worker(name).isUnreadable = entry !== undefined && record === undefined;
      return setRecord(cluster, name, "record", record);
    },
  ],
  [
    prefixes.deployments,
    (cluster, entry, { names: [name = ""], nowMs }) =>
      setRecord(cluster, name, "deployment", observe(deploymentRecordSchema, entry, nowMs)),
  ],
  [
    prefixes.schedules,
    (cluster, entry, { names: [name = ""], nowMs }) =>
      setRecord(cluster, name, "schedule", observe(scheduleRecordSchema, entry, nowMs)),
  ],
  [
    prefixes.outages,
    (cluster, entry, { names: [name = ""], nowMs }) =>
      setRecord(cluster, name, "outage", observe(outageRecordSchema, entry, nowMs)),
  ],
  [
    tokenKeys.marks,
    (cluster, entry, { names: [app = ""] }) => {
      setOrDelete(cluster.marks, app, entry);
      return true;
    },
  ],
  [
    prefixes.openAlerts,
    (cluster, entry, { key, nowMs }) => {
      setOrDelete(cluster.openAlerts, key, observe(openAlertRecordSchema, entry, nowMs));
      return true;
    },
  ],
  [prefixes.agents, applyAgent],
  [
    prefixes.accesses,
    (cluster, entry, { names: [name = ""], nowMs }) => {
      setOrDelete(cluster.accesses, name, observe(accessRecordSchema, entry, nowMs));
      return true;
    },
  ],
  [
    prefixes.drains,
    (cluster, entry, { names: [name = ""] }) => {
      setOrDelete(cluster.drains, name, entry && parseRecord(drainRecordSchema, entry));
      return true;
    },
  ],
  [
    prefixes.data,
    (cluster, entry, { names: [name = ""] }) => {
      setOrDelete(cluster.data, name, entry && parseRecord(dataRecordSchema, entry));
      const { problem, isReported } = cluster.data.get(name) ?? {};
      setOrDelete(cluster.unreportedData, name, problem && !isReported ? entry : undefined);
      return true;
    },
  ],
  [
    prefixes.backups,
    (cluster, entry, { names: [name = ""], nowMs }) => {
      setOrDelete(cluster.backups, name, observe(backupRecordSchema, entry, nowMs));
      return true;
    },
  ],
  [
    prefixes.claims,
    (cluster, entry, { names: [worker = "", slot = ""], nowMs }) => {
      const claim = observe(claimRecordSchema, entry, nowMs);
      return updateAllocation(cluster, worker, slot, (allocation) => {
        allocation.claim = claim;
      });
    },
  ],
  [
    prefixes.orders,
    (cluster, entry, { names: [agent = "", worker = "", slot = ""], nowMs }) => {
      const order = observe(orderFactsSchema, entry, nowMs);
      return updateAllocation(cluster, worker, slot, (allocation) => {
        allocation.corruptOrder = order ? undefined : entry;
        if (order) allocation.order = { ...order, agent };
        else if (allocation.order?.agent === agent) allocation.order = undefined;
      });
    },
  ],
  [prefixes.states, applyState],
  [prefixes.listeners, applyListener],
  [
    prefixes.results,
    (cluster, entry, { names: [name = ""], key }) => {
      const worker = cluster.worker(name);
      const record = entry && parseRecord(resultRecordSchema, entry);
      const result = record && { ...record, key, createRevision: entry.createRevision, entry };
      setOrDelete(worker.results, key, result);
      pruneIfEmpty(cluster, worker);
      return true;
    },
  ],
  [
    prefixes.setbacks,
    (cluster, entry, { names: [name = "", slot = ""], nowMs }) => {
      const worker = cluster.worker(name);
      setOrDelete(worker.setbacks, slot, observe(setbackRecordSchema, entry, nowMs));
      pruneIfEmpty(cluster, worker);
      return true;
    },
  ],
]);

function isPlannable(name: string, { value: { spec }, entry }: Observed<WorkerRecord>): boolean {
  return spec.name === name && describeExcess(entry.value.length, spec.count) === undefined;
}

function applyAgent(
  cluster: ClusterState,
  entry: Entry | undefined,
  { names }: KeyContext,
): boolean {
  const [name = ""] = names;
  const before = cluster.agents.get(name);
  if (!entry) return cluster.agents.delete(name);
  // An agent with an unreadable record is still alive and keeps its instances, but it gets no new
  // ones.
  const record = parseRecord(agentRecordSchema, entry);
  const { labels, cpus, memoryBytes } = record ?? unreadableAgent;
  const features = record?.features ?? [];
  const agent = { name, createRevision: entry.createRevision, labels, features, cpus, memoryBytes };
  cluster.agents.set(name, { ...agent, record });
  return JSON.stringify({ ...before, record: undefined }) !== JSON.stringify(agent);
}

function applyState(
  cluster: ClusterState,
  entry: Entry | undefined,
  { names, nowMs }: KeyContext,
): boolean {
  const [agent = "", worker = "", slot = ""] = names;
  const record = entry && parseRecord(stateRecordSchema, entry);
  let affectsPlan = false;
  updateAllocation(cluster, worker, slot, (allocation) => {
    const before = allocation.state;
    if (!record) {
      if (before?.agent !== agent) return;
      allocation.state = undefined;
      allocation.readySeenMs = undefined;
      affectsPlan = true;
      return;
    }
    const { generation, phase, ready, pid, readySince } = record;
    const state = { ...record, agent };
    const isSame =
      before?.agent === agent &&
      before.generation === generation &&
      before.pid === pid &&
      before.readySince === readySince;
    affectsPlan = !isSame || before.phase !== phase || before.ready !== ready;
    affectsPlan ||= before?.refusal?.generation !== record.refusal?.generation;
    affectsPlan ||= before?.isBuilding !== record.isBuilding;
    affectsPlan ||= before?.isInstalling !== record.isInstalling;
    if (before?.isInstalling && !record.isInstalling) allocation.installedSeenMs = nowMs;
    affectsPlan ||= before?.isUnconfirmed !== record.isUnconfirmed;
    affectsPlan ||= before?.suspicion !== record.suspicion;
    if (record.suspicion && !before?.suspicion) allocation.suspicionSeenMs = nowMs;
    // A program that cannot be started stays in backoff, so only this count shows its crash loop.
    affectsPlan ||= before?.restarts !== record.restarts;
    if (!ready) allocation.readySeenMs = undefined;
    else if (!isSame || allocation.readySeenMs === undefined) allocation.readySeenMs = nowMs;
    allocation.state = state;
  });
  return affectsPlan;
}

function applyListener(
  cluster: ClusterState,
  entry: Entry | undefined,
  { names: [worker = "", agent = ""], nowMs }: KeyContext,
): boolean {
  const byAgent = cluster.listeners.get(worker) ?? new Map<string, Observed<ListenerRecord>>();
  const next = observe(listenerRecordSchema, entry, nowMs);
  const before = byAgent.get(agent);
  const isSameMachine = next && before && next.value.machine === before.value.machine;
  if (isSameMachine && isDeepStrictEqual(next.value.addresses, before.value.addresses)) {
    byAgent.set(agent, { ...next, seenMs: before.seenMs });
    // The progress of a drain concerns only agents.
    const { outage, failing } = before.value;
    return next.value.outage !== outage || !isDeepStrictEqual(next.value.failing, failing);
  }
  setOrDelete(byAgent, agent, next);
  setOrDelete(cluster.listeners, worker, byAgent.size > 0 ? byAgent : undefined);
  return true;
}

const unreadableAgent = { labels: {}, cpus: -1, memoryBytes: -1 } as const;

function setRecord<Field extends "record" | "deployment" | "schedule" | "outage">(
  cluster: ClusterState,
  name: string,
  field: Field,
  observed: WorkerState[Field],
): boolean {
  const worker = cluster.worker(name);
  worker[field] = observed;
  pruneIfEmpty(cluster, worker);
  return true;
}

function updateAllocation(
  cluster: ClusterState,
  name: string,
  slot: string,
  change: (allocation: Allocation) => void,
): boolean {
  const worker = cluster.worker(name);
  const allocation = worker.slots.get(slot) ?? { worker: name, slot };
  change(allocation);
  if (allocation.claim || allocation.order || allocation.state) worker.slots.set(slot, allocation);
  else worker.slots.delete(slot);
  pruneIfEmpty(cluster, worker);
  return true;
}

function pruneIfEmpty(cluster: ClusterState, worker: WorkerState): void {
  const { record, isUnreadable, deployment, schedule, outage } = worker;
  const isKept = record || isUnreadable || deployment || schedule || outage;
  if (isKept || worker.slots.size + worker.setbacks.size + worker.results.size > 0) return;
  cluster.workers.delete(worker.name);
}

function observe<Schema extends z.ZodType>(
  schema: Schema,
  entry: Entry | undefined,
  seenMs: number,
): Observed<z.output<Schema>> | undefined {
  const value = entry && parseRecord(schema, entry);
  return entry && value !== undefined ? { value, entry, seenMs } : undefined;
}

function setOrDelete<Value>(map: Map<string, Value>, key: string, value: Value | undefined): void {
  if (value === undefined) map.delete(key);
  else map.set(key, value);
}

/** Reads the whole cluster state at one revision. */
export async function readClusterState(store: Store): Promise<ClusterState> {
  return clusterStateOf((await store.read(clusterStatePrefixes)).entries);
}
