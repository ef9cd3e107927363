// Accumulates the actions, reasons and reservations of one plan.

import type { Alert, AlertRecord, AlertTopic, OpenAlertRecord } from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import type { EventRecord } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import {
  type Change,
  type Condition,
  type Entry,
  putJson,
  unchangedEntry,
  unchangedKey,
} from "../../shared/store/store.ts";
import type { Allocation, ClusterState } from "../state/cluster-state.ts";
import { resourceRequestOf } from "../state/order-facts.ts";
import { type Machine, Machines, type Reservation } from "./machines.ts";
import { StopOrder } from "./stop-order.ts";

/**
 * The current time. `ms` is on the same clock as the cluster state. `wallMs` is for schedules and
 * displayed times.
 */
export interface Now {
  readonly ms: number;
  readonly wallMs: number;
  /**
   * Since when the store has allowed anonymous access. Undefined if it requires authentication or
   * its state is unknown.
   */
  readonly anonymousSinceMs?: number | undefined;
  /** The only member's Raft term, or 0 if there are several, and a period in which it lasted. */
  readonly member?:
    | { readonly term: number; readonly sinceMs: number; readonly untilMs: number }
    | undefined;
  /** The store revision since which a webhook has been set. Undefined if there is none. */
  readonly alertsSince?: number | undefined;
  /** Whether that webhook gets `resolved` alerts. */
  readonly sendsResolved?: boolean;
}

/** An atomic change. Its conditions make it idempotent. */
export interface Action {
  readonly conditions: readonly Condition[];
  readonly changes: readonly Change[];
  /** Event to publish after the action is committed. */
  readonly event?: Omit<EventRecord, "at">;
}

/** Why one slot of a worker is not in its desired state. */
export interface SlotReason {
  readonly slot: string;
  /** The reason without the instance's id and without a final period. */
  readonly detail: string;
}

const maxReasons = 20;
const maxAlertLength = 2_000;

export class PlanBuilder {
  readonly cluster: ClusterState;
  readonly now: Now;
  readonly machines: Machines;
  readonly actions: Action[] = [];
  /** Keys that must be read before planning can finish. */
  readonly needs = new Set<string>();
  readonly reasons = new Map<string, string[]>();
  readonly slotReasons = new Map<string, SlotReason[]>();
  /** Whether a decision depends on `Now.anonymousSinceMs` or `Now.member`. */
  needsAuthStatus = false;
  replanAtMs = Number.POSITIVE_INFINITY;
  readonly #reservations = new Map<Allocation, Reservation>();
  readonly #stopOrder: StopOrder;
  /** The keys of the open alerts that this plan writes. */
  readonly #opened = new Set<string>();

  constructor(cluster: ClusterState, now: Now) {
    this.cluster = cluster;
    this.now = now;
    this.#stopOrder = new StopOrder(cluster);
    this.machines = new Machines(cluster.agents, cluster.drains, cluster.data);
  }

  addAction(action: Action): void {
    this.actions.push(action);
  }

  /** Deletes an entry unless it has changed since it was read. */
  deleteEntry(entry: Entry): void {
    this.addAction({ conditions: [unchangedEntry(entry)], changes: [{ delete: entry.key }] });
  }

  /**
   * Records a sentence that explains why a worker is not in its desired state. Add the most
   * important reasons first.
   */
  addReason(worker: string, text: string): void {
    const reasons = this.reasons.get(worker);
    if (reasons === undefined) this.reasons.set(worker, [text]);
    else if (reasons.length < maxReasons && !reasons.includes(text)) reasons.push(text);
  }

  /** Records a reason about one slot. The sentence is the instance's id followed by `predicate`. */
  addSlotReason(worker: string, slot: string, predicate: string, detail = predicate): void {
    this.addReason(worker, `${instanceId(worker, slot)} ${predicate}.`);
    const reasons = this.slotReasons.get(worker) ?? [];
    if (reasons.length < maxReasons) reasons.push({ slot, detail });
    this.slotReasons.set(worker, reasons);
  }

  /**
   * Returns the writes that queue an alert and note it as open, or nothing if no webhook is set. Add
   * them to the action that handles the cause, whose conditions then make the alert happen exactly once.
   */
  alert(alert: Alert, topic: AlertTopic = alert.kind): Change[] {
    if (this.now.alertsSince === undefined) return [];
    const { kind, worker, agent, slot } = alert;
    const { id, at, change } = this.#queue(alert, topic);
    const key = keys.openAlert(
      topic,
      worker ?? agent ?? "",
      kind === "job-failed" ? undefined : slot,
    );
    // Actions that write the same key cannot share a transaction, and all instances of a job may fail.
    if (this.#opened.has(key)) return [change];
    this.#opened.add(key);
    const open: OpenAlertRecord = { id, at, kind, topic, worker, agent, slot };
    return [change, putJson(key, open)];
  }

  /** Returns the write that queues the end of an alert, if the webhook gets those. */
  resolution({ id, kind, topic, worker, agent, slot }: OpenAlertRecord, end: string): Change[] {
    if (!this.now.sendsResolved) return [];
    const alert = { kind: "resolved", worker, agent, slot, message: `Resolved: ${end}` };
    return [this.#queue({ ...alert, resolves: { id, kind } }, `resolved-${topic}`).change];
  }

  #queue(alert: Omit<AlertRecord, "at" | "attempts">, label: string) {
    const { worker, agent, slot } = alert;
    const at = Math.floor(this.now.wallMs);
    const message = alert.message.slice(0, maxAlertLength);
    const key = keys.alert(at, [label, worker ?? agent, slot].filter(Boolean).join("-"));
    const record: AlertRecord = { at, ...alert, message, attempts: 0 };
    return { id: key.slice(prefixes.alerts.length), at, change: putJson(key, record) };
  }

  /** Returns a revision record. If that is `"unknown"`, the planner reads it and plans again. */
  revision(worker: string, generation: number): ReturnType<ClusterState["revision"]> {
    const revision = this.cluster.revision(worker, generation);
    if (revision === "unknown") this.needs.add(keys.revision(worker, generation));
    return revision;
  }

  /** Requests another plan at the given time, even if nothing changes. */
  wakeAt(ms: number): void {
    if (ms > this.now.ms && ms < this.replanAtMs) this.replanAtMs = ms;
  }

  /** Reserves the resources of an existing instance on its machine. */
  reserveExisting(machine: Machine, allocation: Allocation): void {
    const { order, worker, slot } = allocation;
    if (!order) return;
    const { spec, stop } = order.value;
    const reservation = { ...resourceRequestOf(worker, spec), slot, allocation, isStopping: stop };
    this.#reservations.set(allocation, reservation);
    machine.addReservation(reservation);
  }

  machineOf(allocation: Allocation): Machine | undefined {
    return this.machines.get(allocation.claim?.value.agent ?? allocation.order?.agent ?? "");
  }

  /**
   * Orders the agent to stop an instance. The slot becomes free only after the agent confirms that
   * its processes have exited. Does nothing while the instance has to outlive a dependent, in which
   * case a later plan stops it.
   */
  stop(allocation: Allocation, why: string, more: readonly Change[] = []): void {
    const { order, worker, slot } = allocation;
    const reservation = this.#reservations.get(allocation);
    if (!order || !reservation || reservation.isStopping) return;
    const wait = this.#stopOrder.reasonToWait(allocation);
    if (wait !== undefined) return this.addSlotReason(worker, slot, wait);
    reservation.isStopping = true;
    this.machineOf(allocation)?.countAsStopping(reservation);
    const { entry, agent } = order;
    const message = `${instanceId(worker, slot)} is stopping on agent ${agent}: ${why}`;
    this.addAction({
      conditions: [unchangedEntry(entry)],
      changes: [putJson(entry.key, { ...jsonOf(entry), stop: true }), ...more],
      event: { kind: "stop", worker, agent, slot, message },
    });
  }

  isStopping(allocation: Allocation): boolean {
    return this.#reservations.get(allocation)?.isStopping ?? true;
  }

  /** Releases the instance's reservation if `sign` is -1, and restores it if `sign` is 1. */
  adjustReservation(allocation: Allocation, sign: 1 | -1): void {
    const reservation = this.#reservations.get(allocation);
    if (reservation) this.machineOf(allocation)?.reserve(reservation, sign);
  }

  /** Returns a condition that holds as long as the worker's record is unmodified. */
  unchanged(worker: string): Condition {
    return unchangedKey(keys.worker(worker), this.cluster.workers.get(worker)?.record?.entry);
  }
}
