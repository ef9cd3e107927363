// Tracks this member's proposals from submission to result. Each proposal gets a request id and is
// queued for the Raft core. When its entry is applied, the id leads back to the proposer, which is
// notified exactly once.
//
// The number and total size of proposals are bounded, so that a slow disk or a lost quorum leads to
// a clear error instead of unbounded memory use.

import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import type { Counter } from "../../../base/metrics/instruments.ts";
import { type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type ConfChangeFields, encodeConfChange } from "../../../wire/conf-change.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import { encodeCommand } from "../apply/command.ts";
import { countersBetween, type RequestIds } from "../apply/request-id.ts";

/**
 * Receives the result of a proposal. The server's call objects implement this interface directly.
 */
export interface Proposer {
  /** True once the client no longer waits for the result. */
  readonly cancelled?: boolean;
  /** True if the client has cancelled the call itself, and so may have moved on to later writes. */
  readonly isWithdrawn?: boolean;
  /**
   * Called when the command is durable and applied. source[start, end) is the encoded response, and
   * is valid only during this call.
   */
  reply(source: Uint8Array, start: number, end: number): void;
  fail(code: StatusCode, message: string): void;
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

interface OwnProposal extends Proposal {
  data: Uint8Array;
  readonly counter: number;
  readonly startedMs: number;
  /** Undefined once the proposer has been notified, and for a leader's internal proposals. */
  proposer: Proposer | undefined;
}

const noData = new Uint8Array();
/** Placeholder for the proposer of a forwarded proposal, which waits on another member. */
const remoteProposer: Proposer = { reply() {}, fail() {} };

export class Proposals {
  readonly #limits: ProposalLimits;
  readonly #ids: RequestIds;
  readonly #clock: Pick<Clock, "now">;
  readonly #failed: Counter;
  readonly #memory = new SlabAllocator();
  #queue: OwnProposal[] = [];
  #mayHaveLeaderProposals = false;
  /** Bytes of forwarded proposals received since the queue was last empty. */
  #forwardedBytes = 0;
  /**
   * All proposals that have a proposer, oldest first, mixed with some that have finished. Results
   * mostly arrive in this order. A Map by id would cost a busy member a tenth of its CPU time.
   */
  #awaited: OwnProposal[] = [];
  /** Position in `#awaited` of the proposal that is expected to be applied next. */
  #next = 0;
  #pending = 0;
  /** Total size of the pending proposals. */
  pendingBytes = 0;

  constructor(limits: ProposalLimits, dependencies: ProposalsDependencies) {
    this.#limits = limits;
    this.#ids = dependencies.ids;
    this.#clock = dependencies.clock;
    this.#failed = dependencies.failed;
  }

  /** Number of proposals that have not been passed to the Raft core yet. */
  get waiting(): number {
    return this.#queue.length;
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

  /** True if proposals that another member has forwarded may be queued. */
  get hasForwarded(): boolean {
    return this.#forwardedBytes > 0 && this.#queue.length > 0;
  }

  /** Returns true if a proposer on this member still waits for a proposal from `peek`. */
  isPending(proposal: Proposal): boolean {
    const { proposer } = proposal as OwnProposal;
    return proposer !== undefined && proposer !== remoteProposer;
  }

  get hasCapacity(): boolean {
    const { maxPendingProposals, maxPendingBytes } = this.#limits;
    const items = Math.max(this.#pending, this.#queue.length);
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
    const data = encodeCommand(field, prefix, counter, message, start, end, this.#memory, header);
    if (data.length > this.#limits.maxRequestBytes) {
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
    if (this.#queue.length === 0) this.#forwardedBytes = 0;
    const startedMs = this.#clock.now();
    for (const { type, data } of proposals) {
      this.#forwardedBytes += data.length;
      if (!this.hasCapacity || this.#forwardedBytes > this.#limits.maxPendingBytes) return;
      if (type === EntryType.normal)
        this.#queue.push({ type, data, counter: 0, startedMs, proposer: remoteProposer });
    }
  }

  /**
   * Drops the queued proposals that their clients have withdrawn. A member that resumes after a pause
   * reads a write together with its cancellation, and the write could undo one that was made since.
   */
  dropWithdrawn(): void {
    const isWithdrawn = ({ proposer }: OwnProposal) => proposer?.isWithdrawn;
    if (!this.#queue.some(isWithdrawn)) return;
    const withdrawn = this.#queue.filter(isWithdrawn);
    this.#queue = this.#queue.filter((proposal) => !isWithdrawn(proposal));
    const { code, message } = EtcdErrors.timeout;
    for (const proposal of withdrawn) this.#finish(proposal)?.fail(code, message);
    this.#dropFinished();
  }

  /**
   * Returns the oldest queued proposals, up to `maxBytes` but at least one. They stay queued until
   * `dequeue` is called.
   */
  peek(maxBytes?: number): readonly Proposal[] {
    if (maxBytes === undefined) return this.#queue;
    let bytes = 0;
    const count = this.#queue.findIndex(({ data }, i) => {
      bytes += data.length;
      return i > 0 && bytes > maxBytes;
    });
    return count < 0 ? this.#queue : this.#queue.slice(0, count);
  }

  /** Removes the first `count` queued proposals after the Raft core has accepted them. */
  dequeue(count: number): void {
    this.#queue = this.#queue.slice(count);
    if (this.#queue.length === 0) this.#forwardedBytes = 0;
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
    if (this.#queue.length === 0 && this.#pending === 0) return;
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

  #add(
    type: Proposal["type"],
    data: Uint8Array,
    counter: number,
    proposer: Proposer | undefined,
  ): void {
    const proposal = { type, data, counter, startedMs: this.#clock.now(), proposer };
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
export function awaitProposal(propose: (proposer: Proposer) => void): Promise<Uint8Array> {
  return new Promise((resolve, reject) =>
    propose({
      reply: (source, start, end) => resolve(Buffer.from(source.subarray(start, end))),
      fail: (code, message) => reject(new StatusError(code, message)),
    }),
  );
}

function isAwaited(proposal: OwnProposal): boolean {
  return proposal.proposer !== undefined;
}
