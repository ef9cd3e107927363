// An election: of all candidates under a name one leads, and says something that everyone can read and watch. A
// leader that dies is followed by the next candidate when its lease ends. The keys are those of etcd's own recipe.

import { Status } from "../base/status.ts";
import type { Bytes } from "./bytes.ts";
import { toBytes } from "./bytes.ts";
import type { CallOptions } from "./call-options.ts";
import { PortalError } from "./errors.ts";
import type { KeyValue } from "./key-value.ts";
import type { LockOptions, Queues } from "./queues.ts";
import { Turn, type TurnDependencies } from "./turn.ts";

/** As for locks: the lease, or the TTL of its own one, and what stops waiting. */
export type CampaignOptions = LockOptions;

export class Election {
  readonly name: string;
  readonly #queues: Queues;

  /** @internal */
  constructor(queues: Queues, name: string) {
    this.#queues = queues;
    this.name = name;
  }

  /** Stands as a candidate and waits until elected. `value` is what the leader says. */
  async campaign(value: Bytes, options: CampaignOptions = {}): Promise<Leadership> {
    const wish = { name: this.name, value: toBytes(value), waits: true } as const;
    return new Leadership(await this.#queues.take(wish, options));
  }

  /** The leader's key and what it says; undefined while nobody leads. */
  async leader(options: CallOptions = {}): Promise<KeyValue | undefined> {
    const first = await this.#queues.named(this.name, options).first();
    return first && this.#queues.keyspace.keyValue(first.kv);
  }

  /**
   * The leader now, and then every time that another leads or the leader says something new. May leave out what was
   * replaced soon; always comes to the latest. Ends when the loop is left; throws when the signal aborts.
   */
  async *observe(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<KeyValue, void> {
    for await (const { kv } of this.#queues.named(this.name, options).observe()) {
      yield this.#queues.keyspace.keyValue(kv);
    }
  }
}

/** Held by who leads, until it resigns or its lease is lost. */
export class Leadership extends Turn {
  readonly #say: TurnDependencies["say"];
  #isDeposed = false;

  /** @internal */
  constructor(parts: TurnDependencies) {
    super(parts);
    this.#say = parts.say;
  }

  /** False once it has resigned, its lease ended, or `proclaim` found its key gone. */
  override get held(): boolean {
    return !this.#isDeposed && super.held;
  }

  /** Says something new. Rejects with FAILED_PRECONDITION when the leadership is lost. */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    if (await this.#say(toBytes(value), options)) return;
    this.#isDeposed = true;
    throw new PortalError(Status.FAILED_PRECONDITION, "election: not leader");
  }

  /** Stands down; the next candidate leads. When that fails, it may be called again. */
  resign(): Promise<void> {
    return this[Symbol.asyncDispose]();
  }
}
