// Leader election. One of the candidates for a name is the leader and publishes a value that any
// client can read or watch. If the leader dies, the next candidate takes over when the leader's
// lease expires. The key layout matches etcd's election recipe.

import { Status } from "../../base/status.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import type { CallOptions } from "../call-options.ts";
import { PortalError } from "../errors.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { LockOptions, Queues } from "./queues.ts";
import { Turn, type TurnDependencies } from "./turn.ts";

/**
 * Options for a campaign. They are the same as for a lock: a lease or TTL, a timeout and a signal.
 */
export type CampaignOptions = LockOptions;

/**
 * A leader election, created with `client.election`. If the leader dies, the next candidate takes
 * over when the leader's lease expires. The keys are compatible with etcd's election recipe.
 */
export class Election {
  /** The name that all candidates share, which is the prefix of their keys. */
  readonly name: string;
  readonly #queues: Queues;

  /** @internal */
  constructor(queues: Queues, name: string) {
    this.#queues = queues;
    this.name = name;
  }

  /**
   * Joins the election and waits until this candidate is elected. `value` is published as the
   * leader's value.
   */
  async campaign(value: Bytes, options: CampaignOptions = {}): Promise<Leadership> {
    const request = { name: this.name, value: toBytes(value), waits: true } as const;
    return new Leadership(await this.#queues.acquire(request, options));
  }

  /** Returns the leader's key and value, or undefined if there is no leader. */
  async leader(options: CallOptions = {}): Promise<KeyValue | undefined> {
    const first = await this.#queues.named(this.name, options).first();
    return first && this.#queues.keyspace.keyValue(first.kv);
  }

  /**
   * Yields the current leader, and then each change of the leader or its value. Short-lived values
   * may be skipped, but the latest one is always delivered.
   *
   * Leaving the loop stops the observation. The generator throws when the signal aborts.
   */
  async *observe(
    options: {
      /** Ends the observation when it aborts. */
      readonly signal?: AbortSignal;
    } = {},
  ): AsyncGenerator<KeyValue, void> {
    for await (const { kv } of this.#queues.named(this.name, options).observe()) {
      yield this.#queues.keyspace.keyValue(kv);
    }
  }
}

/** The elected candidate's handle. It is valid until the leader resigns or loses its lease. */
export class Leadership extends Turn {
  readonly #setValue: TurnDependencies["setValue"];
  #isDeposed = false;

  /** @internal */
  constructor(dependencies: TurnDependencies) {
    super(dependencies);
    this.#setValue = dependencies.setValue;
  }

  /**
   * False once the leader has resigned, its lease has ended or `proclaim` has found its key
   * deleted.
   */
  override get held(): boolean {
    return !this.#isDeposed && super.held;
  }

  /** Publishes a new value. Rejects with FAILED_PRECONDITION if leadership has been lost. */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    if (await this.#setValue(toBytes(value), options)) return;
    this.#isDeposed = true;
    throw new PortalError(Status.FAILED_PRECONDITION, "election: not leader");
  }

  /**
   * Gives up leadership, so that the next candidate is elected. If it fails, it can be called
   * again.
   */
  resign(): Promise<void> {
    return this[Symbol.asyncDispose]();
  }
}
