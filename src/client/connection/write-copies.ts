// Follows the copies of one call's write, and decides from their answers whether another may be sent.
//
// Invariant: while a copy is in doubt, the write is sent again only with the same number, unless the
// caller has marked it as repeatable. Without a number, as on etcd, it is therefore not sent again.

import { Status, type StatusError } from "../../base/status.ts";
import { RpcError } from "../../rpc/grpc/rpc-error.ts";
import {
  type CopyRefusal,
  copyRefusalOf,
  loggedReceipt,
  receiptTrailer,
} from "../../wire/write-numbers.ts";
import type { CallOptions } from "../call-options.ts";
import { isFinalFailure } from "../errors.ts";
import type { CallOrder } from "./call-order.ts";
import type { OpenAttempt } from "./open-attempt.ts";
import type { Turn } from "./turn.ts";
import { SequencedWrite, type WriteSequence } from "./write-sequence.ts";

/**
 * The meaning of a failed copy for its call.
 *
 * - `again`: the protocol has refused it. The call continues at once, and no attempt is counted.
 * - `transient`: the member was unavailable, and the write's number makes another copy safe.
 * - `overtaken`: no copy can be applied, because a later write has gone first.
 * - `ordinary`: the usual rules for the status apply.
 */
export type CopyFailure = "again" | "transient" | "overtaken" | "ordinary";

const obstacles = {
  lost: "the member no longer has its reply",
  forgotten: "the member no longer knows this client's writes",
  older: "the member or its leader cannot recognize a repeated write",
};

export class WriteCopies {
  write: SequencedWrite;
  /** The first failure of a copy that may have been applied, while that is in doubt. */
  doubt: StatusError | undefined = undefined;
  /** Explains to the caller why the doubt cannot be resolved. */
  obstacle: string | undefined = undefined;
  /** The latest copy of `write` that is still in flight on a member that the client has left. */
  left: OpenAttempt | undefined = undefined;
  readonly #order: CallOrder;
  readonly #turn: Turn | undefined;
  readonly #tally: CallOptions["tally"];
  /** The copies of `write` that are in flight or in doubt. */
  #open = 0;
  /** The copies in doubt that no number ties to `write`. */
  #strays = 0;
  #wasForgotten = false;

  constructor(
    sequence: WriteSequence,
    order: CallOrder,
    turn: Turn | undefined,
    tally: CallOptions["tally"],
  ) {
    this.write = new SequencedWrite(sequence, this);
    this.#order = order;
    this.#turn = turn;
    this.#tally = tally;
    if (turn) turn.sequence = sequence;
  }

  get isNumbered(): boolean {
    return this.write.number > 0;
  }

  /** True if a copy with the current number may be or have been applied. */
  get isOpen(): boolean {
    return this.#open > 0;
  }

  /** A refused write gives up its number in an interrupted sequence, so that earlier ones keep their place. */
  get mustLeave(): boolean {
    const { isStranded, isUnsettled, sequence } = this.write;
    return isStranded || (isUnsettled && sequence.state !== "open" && !this.isOpen);
  }

  /** True if the next copy could take effect in addition to an earlier one. */
  get hasStrays(): boolean {
    return this.#strays > 0;
  }

  onNumbered(): void {
    if (this.#turn) this.#order.markNumbered(this.#turn);
  }

  onUnnumbered(): void {
    if (this.#turn) this.#order.markUnnumbered(this.#turn, this.write.sequence);
  }

  onSent(): void {
    if (this.#turn) this.#order.markSent(this.#turn);
    this.write.markSent(this.isOpen);
    this.#count(this.#open + 1);
  }

  onLeft(attempt: OpenAttempt): void {
    if (!this.isNumbered) return this.restart();
    this.left = attempt;
    this.write.isInFlight = false;
  }

  onFailed(error: StatusError): CopyFailure {
    const { write } = this;
    const refusal = copyRefusalOf(error.message);
    const receipt = error instanceof RpcError ? error.metadata.get(receiptTrailer) : undefined;
    write.isInFlight = false;
    if (receipt === loggedReceipt || refusal === "skipped") {
      // The log has decided for all copies.
      this.#count(0);
      this.restart();
      return refusal ? "overtaken" : "ordinary";
    }
    const isRefused = refusal ? refusal !== "lost" : isFinalFailure(error);
    if (isRefused) this.#count(this.#open - 1);
    else if (!refusal) this.doubt ??= error;
    if (refusal) this.#follow(refusal, receipt);
    if (!this.isNumbered && isRefused) this.restart();
    if (refusal) return "again";
    return this.isNumbered && error.code === Status.UNAVAILABLE ? "transient" : "ordinary";
  }

  abandon(obstacle: string): void {
    this.obstacle = obstacle;
    this.write.abandon();
  }

  /** Takes the write out of its sequence, so that later writes no longer rely on its number. */
  leave(): void {
    const turn = this.#turn;
    // A second try must know the fate of the writes that were sent behind this one.
    if (this.write.isUnsettled) this.write.sequence.drain();
    if (turn && this.isOpen) this.#order.markEffect(turn);
    if (turn) turn.isNumbered = false;
    this.write.leave();
  }

  /** Continues as a new write, which waits for its turn again. The open copies become strays. */
  restart(): void {
    this.leave();
    this.write = new SequencedWrite(this.write.sequence, this);
    this.left = undefined;
    this.#strays += this.#open;
    this.#count(0);
    if (this.#turn) this.#order.markUnsent(this.#turn);
  }

  /** Must be called when the call ends. A successful copy still counts as open. */
  end(): void {
    const turn = this.#turn;
    if (turn && this.#open + this.#strays > 0) this.#order.markEffect(turn);
    else if (turn) this.#order.markUnsent(turn);
    this.write.leave();
  }

  #follow(refusal: CopyRefusal, receipt: string | undefined): void {
    const { write } = this;
    if (refusal !== "gap")
      this.obstacle = obstacles[refusal === "lost" || refusal === "forgotten" ? refusal : "older"];
    if (refusal === "gap") write.markGap();
    else if (refusal === "lost") write.abandon();
    else if (refusal !== "unsent" && write.isUnsettled) {
      write.updatePosition(receipt);
      // A leader that forgets a new sequence too is flooded with them.
      write.sequence.end({ pausesNumbers: refusal === "unnumbered" || this.#wasForgotten });
      this.#wasForgotten = true;
    }
  }

  #count(open: number): void {
    this.#open = open;
    if (open === 0) this.doubt = this.obstacle = undefined;
    if (this.#tally) this.#tally.copies = Math.min(1, open) + this.#strays;
  }
}
