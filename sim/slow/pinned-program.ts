// A program that knows one member and repeats nothing. It makes every kind of call, and holds a lease.
// Any call that fails is a violation, unless the program has been stopped because its member will be.

import type { Random } from "../../src/base/random.ts";
import { EtcdErrors } from "../../src/wire/errors.ts";
import {
  type Action,
  describeAction,
  type Outcome,
  type Report,
  type Step,
} from "../checkers/history.ts";
import { Caller, type ClientWorld, KvClient } from "../clients.ts";
import type { Machine } from "../machine.ts";

export interface ProgramWorld extends ClientWorld {
  readonly random: Random;
  readonly electionTimeoutMs: number;
  readonly report: Report;
}

/** The random calls may name a revision that does not exist. */
const expectedErrors = ["compacted", EtcdErrors.compacted.message];
const burstWrites = 30;

export class PinnedProgram {
  readonly machine: Machine;
  /** How often the program has completed every kind of call. */
  turns = 0;
  readonly #world: ProgramWorld;
  readonly #caller: Caller;
  readonly #kvClient: KvClient;
  #lastLease: bigint;
  #isStopped = false;

  constructor(number: number, machine: Machine, world: ProgramWorld) {
    this.machine = machine;
    this.#world = world;
    this.#lastLease = BigInt(number * 100_000);
    const pinned = { ...world, machines: [machine], onOutcome: this.#judge };
    this.#caller = new Caller(`p${number}`, pinned, world.random.fork());
    const thinkMs = world.electionTimeoutMs / 2;
    this.#kvClient = new KvClient(`c${number}`, pinned, world.random.fork(), thinkMs);
    void this.#holdLease();
    void this.#takeTurns();
  }

  stop(): void {
    this.#isStopped = true;
    this.#kvClient.stop();
  }

  /** Sends large puts and range deletes at once, each on a connection of its own. */
  async burst(): Promise<void> {
    const { name, world, random } = this.#caller;
    const writes = Array.from({ length: burstWrites }, (_, at) => {
      const key = `b${at}`;
      const value = `${name}-${Array.from({ length: 200 }, () => random.uint32()).join("")}`;
      const step: Step =
        at % 2 === 0
          ? { kind: "put", key, value, lease: 0n }
          : { kind: "delete", key: `${key}/`, rangeEnd: `${key}0` };
      return this.#call(write(step), new Caller(`${name}.${at}`, world, random));
    });
    await Promise.all(writes);
  }

  async #takeTurns(): Promise<void> {
    for (; !this.#isStopped; this.turns++) {
      // Unlike the held lease, this one is so long that its renewal goes through the log.
      const lease = ++this.#lastLease;
      const key = `l${lease}`;
      await this.#call({ kind: "grant", lease, ttlSeconds: 3600 });
      await this.#call(write({ kind: "put", key, value: key, lease }));
      const read = { key, rangeEnd: undefined, revision: 0, isSerializable: false };
      await this.#call({ kind: "read", ...read });
      await this.#call({ kind: "keepAlive", lease });
      await this.#askTimeToLive(lease);
      await this.#call({ kind: "revoke", lease });
      await this.#sleep(3 * this.#world.electionTimeoutMs);
    }
  }

  /** Renews a lease after each third of its TTL. A lost lease makes the next renewal fail. */
  async #holdLease(): Promise<void> {
    const lease = ++this.#lastLease;
    const ttlMs = 10 * this.#world.electionTimeoutMs;
    await this.#call({ kind: "grant", lease, ttlSeconds: ttlMs / 1000 });
    while (!this.#isStopped) {
      await this.#call({ kind: "keepAlive", lease });
      await this.#sleep(ttlMs / 3);
    }
  }

  async #askTimeToLive(lease: bigint): Promise<void> {
    await new Promise<void>((resolve) => this.machine.life.deliver(resolve));
    try {
      const times = await this.machine.replica?.leaseCalls.times(lease, this.turns % 2 === 0);
      if (!times) this.#fail(`timeToLive lease ${lease}`, "it does not exist");
    } catch (error) {
      this.#fail(`timeToLive lease ${lease}`, (error as Error).message);
    }
  }

  async #call(action: Action, caller = this.#caller): Promise<void> {
    if (!this.#isStopped) await new Promise((resolve) => caller.call(action, resolve));
  }

  readonly #judge = (action: Action, outcome: Outcome): void => {
    if (outcome.kind !== "ok" && !expectedErrors.includes(outcome.reason))
      this.#fail(describeAction(action).slice(0, 60), outcome.reason);
  };

  #fail(call: string, reason: string): void {
    const text = `"${call}" fails on ${this.machine.name}: ${reason}`;
    if (!this.#isStopped) this.#world.report({ property: "calls succeed", text });
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.queue.schedule(ms, resolve));
  }
}

function write(step: Step): Action {
  return { kind: "write", compares: [], success: [step], failure: [] };
}
