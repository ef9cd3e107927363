// The base class of `Lock` and `Leadership`, which both represent the head of a `KeyQueue`.
//
// The holder's key is attached to a lease, so a holder that dies or is partitioned loses its
// position when the lease expires. A holder that must not write after that point adds `isOurs` to
// its transactions.

import { markHandled } from "../../base/async/mark-handled.ts";
import { serializable } from "../../base/encoding/printable.ts";
import type { CallOptions } from "../call-options.ts";
import { type Comparison, compare } from "../kv/compare.ts";
import type { ResponseHeader } from "../kv/results.ts";
import type { Lease } from "../lease/lease.ts";

export interface TurnDependencies extends Pick<Turn, "key" | "revision" | "header" | "lease"> {
  release(): Promise<void>;
  /** Sets the value of the holder's key. Resolves to undefined if the position has been lost. */
  setValue(value: Uint8Array, options: CallOptions): Promise<ResponseHeader | undefined>;
}

/**
 * The base class of `Lock` and `Leadership`. A holder loses its position when its lease expires, so
 * add `isOurs` to transactions that must not run after that.
 */
export abstract class Turn implements AsyncDisposable {
  /** The holder's key. It exists for as long as the lock or leadership is held. */
  readonly key: string;
  /**
   * The key's create revision. It is higher for every later holder, so it can serve as a fencing
   * token.
   */
  readonly revision: number;
  /** The header of the response that confirmed the acquisition. */
  readonly header: ResponseHeader;
  /** The lease to which the holder's key is attached. */
  readonly lease: Lease;
  readonly #release: () => Promise<void>;
  #releasing: Promise<void> | undefined;
  #isReleased = false;

  /** @internal */
  constructor(dependencies: TurnDependencies) {
    this.key = dependencies.key;
    this.revision = dependencies.revision;
    this.header = serializable({ ...dependencies.header });
    this.lease = dependencies.lease;
    this.#release = dependencies.release;
  }

  /** False once the lock or leadership has been released or its lease has ended. */
  get held(): boolean {
    return !this.#isReleased && this.lease.held;
  }

  /** Aborts when the lease is lost, which also ends the lock or leadership. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** A transaction condition that is true only while this lock or leadership is held. */
  get isOurs(): Comparison {
    return compare.createRevision(this.key, "=", this.revision);
  }

  /**
   * Releases the lock or leadership to the next contender. If the call fails, it can be repeated.
   */
  [Symbol.asyncDispose](): Promise<void> {
    this.#isReleased = true;
    this.#releasing ??= this.#release().catch((error: unknown) => {
      this.#releasing = undefined;
      throw error;
    });
    return markHandled(this.#releasing);
  }
}
