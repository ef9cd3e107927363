// Accumulates the actions, reasons and reservations of one plan.

import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import type { EventRecord } from "../model/records.ts";
import type { Change, Condition } from "../store/store.ts";
import { jsonOf, type Picture, type Placed } from "./cluster-state.ts";
import { type Machine, Machines, type Tenant } from "./machines.ts";
import { needOf } from "./order-facts.ts";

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
  readonly openSinceMs?: number | undefined;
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

export class Planning {
  readonly picture: Picture;
  readonly now: Now;
  readonly machines: Machines;
  readonly actions: Action[] = [];
  /** Keys that must be read before planning can finish. */
  readonly needs = new Set<string>();
  readonly reasons = new Map<string, string[]>();
  readonly slotReasons = new Map<string, SlotReason[]>();
  /** Whether a decision depends on `Now.anonymousSinceMs`. */
  asksWhoIsLetIn = false;
  lookAgainMs = Number.POSITIVE_INFINITY;
  readonly #tenants = new Map<Placed, Tenant>();

  constructor(picture: Picture, now: Now) {
    this.picture = picture;
    this.now = now;
    this.machines = new Machines(picture.agents, picture.drains);
  }

  act(action: Action): void {
    this.actions.push(action);
  }

  /**
   * Records a sentence that explains why a worker is not in its desired state. Add the most
   * important reasons first.
   */
  say(worker: string, text: string): void {
    const reasons = this.reasons.get(worker);
    if (reasons === undefined) this.reasons.set(worker, [text]);
    else if (reasons.length < maxReasons && !reasons.includes(text)) reasons.push(text);
  }

  /** Records a reason about one slot. The sentence is the instance's id followed by `predicate`. */
  addSlotReason(worker: string, slot: string, predicate: string, detail = predicate): void {
    this.say(worker, `${instanceId(worker, slot)} ${predicate}.`);
    const reasons = this.slotReasons.get(worker) ?? [];
    if (reasons.length < maxReasons) reasons.push({ slot, detail });
    this.slotReasons.set(worker, reasons);
  }

  /** Requests another plan at the given time, even if nothing changes. */
  wakeAt(ms: number): void {
    if (ms > this.now.ms && ms < this.lookAgainMs) this.lookAgainMs = ms;
  }

  /** Reserves the resources of an existing instance on its machine. */
  house(machine: Machine, placed: Placed): void {
    const { order, worker, slot } = placed;
    if (!order) return;
    const { spec, stop } = order.value;
    const tenant = { ...needOf(worker, spec), slot, placed, isEnding: stop };
    this.#tenants.set(placed, tenant);
    machine.house(tenant);
  }

  machineOf(placed: Placed): Machine | undefined {
    return this.machines.get(placed.claim?.value.agent ?? placed.order?.agent ?? "");
  }

  /**
   * Orders the agent to stop an instance. The slot becomes free only after the agent confirms that
   * its processes have exited.
   */
  stop(placed: Placed, why: string, more: readonly Change[] = []): void {
    const { order, worker, slot } = placed;
    const tenant = this.#tenants.get(placed);
    if (!order || !tenant || tenant.isEnding) return;
    tenant.isEnding = true;
    this.machineOf(placed)?.noteEnding(tenant);
    const { entry, agent } = order;
    const message = `${instanceId(worker, slot)} is stopping on agent ${agent}: ${why}`;
    this.act({
      conditions: [{ key: entry.key, modRevision: entry.modRevision }],
      changes: [
        { put: entry.key, value: JSON.stringify({ ...jsonOf(entry), stop: true }) },
        ...more,
      ],
      event: { kind: "stop", worker, agent, slot, message },
    });
  }

  isEnding(placed: Placed): boolean {
    return this.#tenants.get(placed)?.isEnding ?? true;
  }

  /** Releases the instance's reservation if `sign` is -1, and restores it if `sign` is 1. */
  lift(placed: Placed, sign: 1 | -1): void {
    const tenant = this.#tenants.get(placed);
    if (tenant) this.machineOf(placed)?.reserve(tenant, sign);
  }

  /** Returns a condition that holds as long as the worker's record is unmodified. */
  unchanged(worker: string): Condition {
    const entry = this.picture.workers.get(worker)?.record?.entry;
    const key = keys.worker(worker);
    return entry ? { key, modRevision: entry.modRevision } : { missing: key };
  }
}
