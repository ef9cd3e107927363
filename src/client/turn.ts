// What the holder of a lock and the leader of an election both have: the first seat of a queue. It hangs on a lease, so who
// dies or is cut off loses it when the lease ends. Who must not act after that puts `isOurs` into its transactions.

import { markHandled } from "../base/async/mark-handled.ts";
import type { CallOptions } from "./call-options.ts";
import { type Comparison, compare } from "./compare.ts";
import type { Lease } from "./lease.ts";
import type { ResponseHeader } from "./results.ts";

export interface TurnDependencies extends Pick<Turn, "key" | "revision" | "header" | "lease"> {
  giveBack(): Promise<void>;
  /** Undefined: the seat is not ours any more. */
  say(value: Uint8Array, options: CallOptions): Promise<ResponseHeader | undefined>;
}

export abstract class Turn implements AsyncDisposable {
  /** Stands for the holder; it exists while the turn lasts. */
  readonly key: string;
  /** Higher for every later holder: what is guarded can refuse an earlier one by it. */
  readonly revision: number;
  /** Of the answer that said that nobody is before us. */
  readonly header: ResponseHeader;
  readonly lease: Lease;
  readonly #giveBack: () => Promise<void>;
  #givingBack: Promise<void> | undefined;
  #isOver = false;

  /** @internal */
  constructor(parts: TurnDependencies) {
    this.key = parts.key;
    this.revision = parts.revision;
    this.header = parts.header;
    this.lease = parts.lease;
    this.#giveBack = parts.giveBack;
  }

  /** False once it was given back or its lease ended. */
  get held(): boolean {
    return !this.#isOver && this.lease.held;
  }

  /** Aborts when the lease is lost, and the turn with it. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** A condition for transactions that holds only while the turn is ours. */
  get isOurs(): Comparison {
    return compare.createRevision(this.key, "=", this.revision);
  }

  /** Gives it back; the next in line has it at once. When that fails, it may be called again. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true;
    this.#givingBack ??= this.#giveBack().catch((error: unknown) => {
      this.#givingBack = undefined;
      throw error;
    });
    return markHandled(this.#givingBack);
  }
}
