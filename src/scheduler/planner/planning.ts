// One plan in the making: what has been decided, said and set aside so far.

import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import type { EventRecord } from "../model/records.ts";
import type { Change, Condition } from "../store/store.ts";
import { type Machine, Machines, type Tenant } from "./machines.ts";
import { needOf } from "./order-facts.ts";
import { jsonOf, type Picture, type Placed } from "./picture.ts";

/** `ms` is the clock that the picture was kept with; `wallMs` serves schedules, and what people read. */
export interface Now {
  readonly ms: number;
  readonly wallMs: number;
  /** Since when the store has let in everybody. Undefined: it does not, or that is not known. */
  readonly openSinceMs?: number | undefined;
}

/** All of it or nothing. Done twice, the second time changes nothing: a condition says so. */
export interface Action {
  readonly conditions: readonly Condition[];
  readonly changes: readonly Change[];
  /** What people are told when it is done. */
  readonly event?: Omit<EventRecord, "at">;
}

const maxReasons = 20;

export class Planning {
  readonly picture: Picture;
  readonly now: Now;
  readonly machines: Machines;
  readonly actions: Action[] = [];
  /** Keys that must be read before all can be decided. */
  readonly needs = new Set<string>();
  readonly reasons = new Map<string, string[]>();
  /** `Now.openSinceMs` matters. */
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

  /** Why a worker is not as it should be: whole sentences, the most important first. */
  say(worker: string, text: string): void {
    const reasons = this.reasons.get(worker);
    if (reasons === undefined) this.reasons.set(worker, [text]);
    else if (reasons.length < maxReasons && !reasons.includes(text)) reasons.push(text);
  }

  /** The plan may come out differently at that time, though nothing else changes. */
  wakeAt(ms: number): void {
    if (ms > this.now.ms && ms < this.lookAgainMs) this.lookAgainMs = ms;
  }

  /** Notes that the machine has this instance. */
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

  /** Tells the agent to end it; the slot is free when the agent has said that nothing of it lives. */
  stop(placed: Placed, why: string, more: readonly Change[] = []): void {
    const { order, worker, slot } = placed;
    const tenant = this.#tenants.get(placed);
    if (!order || !tenant || tenant.isEnding) return;
    tenant.isEnding = true;
    this.machineOf(placed)?.noteEnding(tenant);
    const { entry, agent } = order;
    const message = `${instanceId(worker, slot)} on agent ${agent} ends: ${why}`;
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

  /** Gives the instance's room on its machine back, or takes it again. */
  lift(placed: Placed, sign: 1 | -1): void {
    const tenant = this.#tenants.get(placed);
    if (tenant) this.machineOf(placed)?.reserve(tenant, sign);
  }

  /** A condition that holds while the worker has not been written again since. */
  unchanged(worker: string): Condition {
    const entry = this.picture.workers.get(worker)?.record?.entry;
    const key = keys.worker(worker);
    return entry ? { key, modRevision: entry.modRevision } : { missing: key };
  }
}
