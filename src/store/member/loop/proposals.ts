// Tracks this member's proposals from submission to result. Each proposal gets a request id and is
// queued for the Raft core. When its entry is applied, the id leads back to the proposer, which is
// notified exactly once. A proposal that a leader change has lost returns to the queue, as
// proposal-feed.ts explains.
//
// The number and total size of proposals are bounded, so that a slow disk or a lost quorum leads to
// a clear error instead of unbounded memory use.

import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import type { Counter } from "../../../base/metrics/instruments.ts";
import { type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type ConfChangeFields, encodeConfChange } from "../../../wire/conf-change.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import { CopyRefusals, entryPrefixBytes, type Numbering } from "../../../wire/write-numbers.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import { encodeCommand } from "../apply/command.ts";
import { countersBetween, type RequestIds } from "../apply/request-id.ts";

/**
 * Receives the result of a proposal. The server's call objects implement this interface directly.
 */
export interface Proposer extends RefusableCall {
  /** True once the client no longer waits for the result. */
  readonly cancelled?: boolean;
  /** True if the client has cancelled the call itself, and so may have moved on to later writes. */
  readonly isWithdrawn?: boolean;
  /** Set if the client has numbered the write. */
  readonly numbering?: Numbering | undefined;
  /**
   * Called when the command is durable and applied. source[start, end) is the encoded response, and
   * is valid only during this call.
   */
  reply(source: Uint8Array, start: number, end: number): void;
  fail(code: StatusCode, message: string): void;
  /** Called when the command is applied, if its reply has yet to be read (late-replies.ts). */
  onReplyDelayed?(): void;
}

export interface ProposalLimits {
  readonly maxRequestBytes: number;
  readonly maxPendingProposals: number;
  readonly maxPendingBytes: number;
}

export interface ProposalsDependencies {
  readonly ids: RequestIds;
  readonly clock: Pick<Clock, "now">;
  /** Counts the proposals that fail before they are applied, for example by timing out. */
  readonly failed: Counter;
}

export interface NumberedProposal extends Proposal {
  /** The position among this member's sent proposals, or 0 unless it counts as sent. */
  readonly sequence: number;
}

interface OwnProposal extends NumberedProposal {
  sequence: number;
  /** True once an earlier copy has been lost. */
  isRepeat: boolean;
  data: Uint8Array;
  readonly counter: number;
  readonly startedMs: number;
  /** Undefined once the proposer has been notified, and for a leader's internal proposals. */
  proposer: Proposer | undefined;
}

const noData = new Uint8Array();

export class Proposals {
  /** Distinguishes this run's sequence numbers from those before a restart. */
  readonly runId: number;
  readonly #limits: ProposalLimits;
  readonly #ids: RequestIds;
  readonly #clock: Pick<Clock, "now">;
  readonly #failed: Counter;
  readonly #memory = new SlabAllocator();
  #queue: OwnProposal[] = [];
  #mayHaveLeaderProposals = false;
  /** Other members' proposals that wait to be relayed. */
  #forwarded: (Proposal & { readonly startedMs: number })[] = [];
  /** Bytes of forwarded proposals received since `#forwarded` was last empty. */
  #forwardedBytes = 0;
  /**
   * All proposals that have a proposer, oldest first, mixed with some that have finished. Results
   * mostly arrive in this order. A Map by id would cost a busy member a tenth of its CPU time.
   */
  #awaited: OwnProposal[] = [];
  /** Position in `#awaited` of the proposal that is expected to be applied next. */
  #next = 0;
  #pending = 0;
  #sent = 0;
  #lastSequence = 0;
  /** Total size of the pending proposals. */
  pendingBytes = 0;

  constructor(limits: ProposalLimits, dependencies: ProposalsDependencies) {
    this.#limits = limits;
    this.#ids = dependencies.ids;
    this.runId = dependencies.ids.start;
    this.#clock = dependencies.clock;
    this.#failed = dependencies.failed;
  }

  /** Number of proposals that have not been passed to the Raft core yet. */
  get waiting(): number {
    return this.#queue.length + this.#forwarded.length;
  }

  /** Number of pending proposals that `markSent` has numbered. */
  get sent(): number {
    return this.#sent;
  }

  /** Number of proposers that are still waiting for a result. */
  get pending(): number {
    return this.#pending;
  }

  /** The time at which the proposal that is expected to be applied next was submitted. */
  get oldestMs(): number {
    const next = this.#awaited[this.#next];
    return next?.proposer === undefined ? Number.POSITIVE_INFINITY : next.startedMs;
  }

  /** True if proposals that another member has forwarded wait to be relayed. */
  get hasForwarded(): boolean {
    return this.#forwarded.length > 0;
  }

  /** Returns true if a proposer on this member still waits for a proposal from `peek`. */
  isPending(proposal: Proposal): boolean {
    return isAwaited(proposal as OwnProposal);
  }

  get hasCapacity(): boolean {
    const { maxPendingProposals, maxPendingBytes } = this.#limits;
    const items = Math.max(this.#pending, this.waiting);
    return items < maxPendingProposals && this.pendingBytes < maxPendingBytes;
  }

  /**
   * Queues message[start, end) as a command of type `field`. Fails the proposer if the command is
   * too large.
   */
  addCommand(
    field: number,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    principal?: AuthInfo,
  ): void {
    const counter = this.#ids.next();
    const { prefix } = this.#ids;
    const header = principal?.headerBytes;
    const numbering = proposer?.numbering;
    const extra = numbering ? entryPrefixBytes : 0;
    const memory = this.#memory;
    const data = encodeCommand(field, prefix, counter, message, start, end, memory, header, extra);
    numbering?.writePrefix(data, principal?.revision ?? 0);
    if (data.length - extra > this.#limits.maxRequestBytes) {
      proposer?.fail(EtcdErrors.requestTooLarge.code, EtcdErrors.requestTooLarge.message);
    } else this.#add(EntryType.normal, data, counter, proposer);
  }

  addConfChange(change: Omit<ConfChangeFields, "id">, proposer: Proposer): void {
    const counter = this.#ids.next();
    const data = encodeConfChange({ ...change, id: this.#ids.toBigInt(counter) });
    this.#add(EntryType.confChange, data, counter, proposer);
  }

  /**
   * Queues commands that another member forwarded here during a leadership change, as far as the
   * limits allow. They are passed on to the next leader. If they were dropped, their member would
   * not find out, and its clients would wait until they time out.
   */
  addForwarded(proposals: readonly Proposal[]): void {
    if (this.#forwarded.length === 0) this.#forwardedBytes = 0;
    const startedMs = this.#clock.now();
    for (const { type, data } of proposals) {
      this.#forwardedBytes += data.length;
      if (!this.hasCapacity || this.#forwardedBytes > this.#limits.maxPendingBytes) return;
      if (type === EntryType.normal) this.#forwarded.push({ type, data, startedMs });
    }
  }

  /** Passes the commands from `addForwarded` to `relay` in batches, until it returns false. */
  relayForwarded(maxBytes: number, relay: (batch: readonly Proposal[]) => boolean): void {
    while (this.hasForwarded) {
      const batch = firstBatch(this.#forwarded, maxBytes);
      if (!relay(batch)) return;
      this.#forwarded = this.#forwarded.slice(batch.length);
    }
  }

  /**
   * Drops the queued proposals that their clients have withdrawn. A member that resumes after a pause
   * reads a write together with its cancellation, and the write could undo one that was made since.
   */
  dropWithdrawn(): void {
    if (this.#queue.some(isWithdrawn)) this.#failQueued(isWithdrawn, EtcdErrors.timeout);
  }

  /**
   * Fails the chosen proposals of which no copy can ever be applied, because they have not left
   * this member or are known to be lost. Their clients can safely retry elsewhere.
   */
  failUnsent(isChosen: (proposer: Proposer) => boolean, error: EtcdError): void {
    const matches = ({ proposer }: OwnProposal) => proposer !== undefined && isChosen(proposer);
    if (this.#queue.length > 0) this.#failed.value += this.#failQueued(matches, error);
  }

  /** Fails the queued numbered writes. Their clients then send them again without numbers. */
  refuseNumbered(): void {
    const isNumbered = ({ proposer }: OwnProposal) => proposer?.numbering !== undefined;
    if (this.#queue.some(isNumbered)) this.#failQueued(isNumbered, CopyRefusals.unnumbered);
  }

  /** Returns true if a proposer has been waiting since `startedMs` or longer. */
  hasPendingSince(startedMs: number): boolean {
    const oldest = this.#awaited.find(isAwaited);
    return oldest !== undefined && oldest.startedMs <= startedMs;
  }

  /**
   * Returns the oldest queued proposals, up to `maxBytes` but at least one. They stay queued until
   * `dequeue` or `markSent` is called.
   */
  peek(maxBytes?: number): readonly NumberedProposal[] {
    return maxBytes === undefined ? this.#queue : firstBatch(this.#queue, maxBytes);
  }

  /** Removes the first `count` queued proposals. They will never be repeated. */
  dequeue(count: number): void {
    this.#queue = this.#queue.slice(count);
  }

  /** Removes and numbers the first `count` queued proposals, which only one term's leader can append. */
  markSent(count: number): void {
    for (let i = 0; i < count; i++) {
      const proposal = this.#queue[i] as OwnProposal;
      proposal.sequence = ++this.#lastSequence;
      if (isAwaited(proposal)) this.#sent++;
    }
    this.dequeue(count);
  }

  /** Returns the first sent proposals after `sequence` that may be repeated, up to `maxBytes`. */
  repeatableAfter(
    sequence: number,
    maxBytes: number,
  ): { readonly batch: readonly NumberedProposal[]; readonly hasMore: boolean } {
    const all = this.#awaited.filter((one) => one.sequence > sequence && isRepeatable(one));
    const batch = firstBatch(all, maxBytes);
    return { batch, hasMore: batch.length < all.length };
  }

  /**
   * Returns the sent proposals to the front of the queue, and fails those that must not be repeated.
   * The caller must know that no copy of them can be applied.
   */
  requeueSent(): void {
    const lost = this.#awaited.filter((one) => one.sequence > 0 && isAwaited(one));
    this.forgetSent();
    for (const proposal of lost) proposal.isRepeat = true;
    this.#queue = lost.concat(this.#queue);
    const isGivenUp = (one: OwnProposal) => one.isRepeat && !isRepeatable(one);
    this.#failed.value += this.#failQueued(isGivenUp, EtcdErrors.timeoutDueToLeaderFail);
  }

  /**
   * Ensures that the sent proposals are never repeated. They still wait for their result. This must
   * be called whenever the member gets past entries without calling `take` for them.
   */
  forgetSent(): void {
    if (this.#sent === 0) return;
    for (const proposal of this.#awaited) proposal.sequence = 0;
    this.#sent = 0;
  }

  /**
   * Drops the queued proposals that have no proposer. These are a leader's internal proposals, such
   * as revokes of expired leases. A former leader must not forward them, because the new leader may
   * have extended those leases.
   */
  dropLeaderProposals(): void {
    if (!this.#mayHaveLeaderProposals) return;
    this.#mayHaveLeaderProposals = false;
    this.#queue = this.#queue.filter(isAwaited);
  }

  /**
   * Removes and returns the proposer of the entry with this request id. Returns undefined if
   * another member proposed the entry or the proposer is no longer waiting.
   */
  take(idPrefix: number, counter: number): Proposer | undefined {
    if (idPrefix !== this.#ids.prefix || this.#pending === 0) return undefined;
    const at = this.#awaited[this.#next]?.counter === counter ? this.#next : this.#search(counter);
    const proposal = this.#awaited[at];
    if (proposal?.counter !== counter) return undefined;
    const proposer = this.#finish(proposal);
    this.#next = at + 1;
    if (this.#awaited.length > 2 * this.#pending + 64) this.#dropFinished();
    return proposer;
  }

  /** Returns true if `take` would find a proposer for this request id. */
  has(idPrefix: number, counter: number): boolean {
    if (idPrefix !== this.#ids.prefix || this.#pending === 0) return false;
    const at = this.#awaited[this.#next]?.counter === counter ? this.#next : this.#search(counter);
    const proposal = this.#awaited[at];
    return proposal?.counter === counter && isAwaited(proposal);
  }

  /**
   * Fails all proposals that started at or before `startedMs`. Those that were still queued will
   * never be applied. The others may still be applied.
   */
  failOlderThan(startedMs: number, errorFor: (startedMs: number) => EtcdError): void {
    if (this.waiting === 0 && this.#pending === 0) return;
    this.#forwarded = this.#forwarded.filter((proposal) => proposal.startedMs > startedMs);
    this.#queue = this.#queue.filter((proposal) => proposal.startedMs > startedMs);
    // Iterate over a copy, because a failed proposer may propose again from its callback.
    for (const proposal of this.#awaited.filter((each) => each.startedMs <= startedMs)) {
      const proposer = this.#finish(proposal);
      if (proposer === undefined) continue;
      this.#failed.value += 1;
      const { code, message } = errorFor(proposal.startedMs);
      proposer.fail(code, message);
    }
    this.#dropFinished();
  }

  /** Fails the queued proposals that match, and returns their number. */
  #failQueued(matches: (proposal: OwnProposal) => boolean, { code, message }: EtcdError): number {
    const failing = this.#queue.filter(matches);
    this.#queue = this.#queue.filter((proposal) => !matches(proposal));
    for (const proposal of failing) this.#finish(proposal)?.fail(code, message);
    this.#dropFinished();
    return failing.length;
  }

  #add(
    type: Proposal["type"],
    data: Uint8Array,
    counter: number,
    proposer: Proposer | undefined,
  ): void {
    const startedMs = this.#clock.now();
    const proposal = { type, data, counter, startedMs, proposer, sequence: 0, isRepeat: false };
    this.#queue.push(proposal);
    if (proposer === undefined) {
      this.#mayHaveLeaderProposals = true;
      return;
    }
    this.#awaited.push(proposal);
    this.#pending++;
    this.pendingBytes += data.length;
  }

  #finish(proposal: OwnProposal): Proposer | undefined {
    const { proposer } = proposal;
    if (proposer === undefined) return undefined;
    this.#pending--;
    if (proposal.sequence > 0) this.#sent--;
    this.pendingBytes -= proposal.data.length;
    proposal.proposer = undefined;
    proposal.data = noData;
    return proposer;
  }

  #dropFinished(): void {
    this.#awaited = this.#awaited.filter(isAwaited);
    this.#next = 0;
  }

  /** Returns the first position in `#awaited` whose counter is not earlier than `counter`. */
  #search(counter: number): number {
    const first = (this.#awaited[0] as OwnProposal).counter;
    const wanted = countersBetween(first, counter);
    let low = 0;
    for (let high = this.#awaited.length; low < high; ) {
      const middle = (low + high) >>> 1;
      const { counter: middleCounter } = this.#awaited[middle] as OwnProposal;
      if (countersBetween(first, middleCounter) < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Adapts the Proposer callbacks to a promise, for calls that are not on the hot path. Resolves to a
 * copy of the reply, or rejects with a StatusError.
 */
export function awaitProposal(
  propose: (proposer: Proposer) => void,
  call?: RefusableCall,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) =>
    propose({
      headers: call?.headers,
      reply: (source, start, end) => resolve(Buffer.from(source.subarray(start, end))),
      fail: (code, message) => reject(new StatusError(code, message)),
    }),
  );
}

/** Returns the first proposals, up to `maxBytes` but at least one. */
function firstBatch<T extends Proposal>(all: readonly T[], maxBytes: number): readonly T[] {
  let bytes = 0;
  const count = all.findIndex(({ data }, i) => {
    bytes += data.length;
    return i > 0 && bytes > maxBytes;
  });
  return count < 0 ? all : all.slice(0, count);
}

/**
 * A client that no longer waits may have made later writes through another member. A membership
 * change was checked against the members that were reachable before the fault.
 */
function isRepeatable({ type, proposer }: OwnProposal): boolean {
  if (proposer === undefined || type !== EntryType.normal) return false;
  return !proposer.cancelled && !proposer.isWithdrawn;
}

function isWithdrawn(proposal: OwnProposal): boolean {
  return proposal.isRepeat ? !isRepeatable(proposal) : proposal.proposer?.isWithdrawn === true;
}

function isAwaited(proposal: OwnProposal): boolean {
  return proposal.proposer !== undefined;
}
