// What this member has proposed, from the call to its outcome: a proposal gets an id, waits for the core, and is known
// again by that id when its entry is applied. Each proposer is told exactly once. Bounded in items and bytes, so that a
// slow disk or a lost quorum turns into a clear refusal.

import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import type { Counter } from "../../../base/metrics/instruments.ts";
import { type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type ConfChangeFields, encodeConfChange } from "../../../wire/conf-change.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import { encodeCommand } from "../apply/command.ts";
import { countersBetween, type RequestIds } from "./request-id.ts";

/** Who waits for the outcome of a proposal. A server's call is one as it is. */
export interface Proposer {
  /** The command is durable and applied; source[start, end) is the encoded response, until this returns. */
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
  /** Counts those that end without an outcome. */
  readonly failed: Counter;
}

interface OwnProposal extends Proposal {
  data: Uint8Array;
  readonly counter: number;
  readonly startedMs: number;
  /** Undefined once it is told, and for a leader's duties. */
  proposer: Proposer | undefined;
}

const nothing = new Uint8Array();
/** In the place of a proposer that waits at another member. */
const elsewhere: Proposer = { reply() {}, fail() {} };

export class Proposals {
  readonly #limits: ProposalLimits;
  readonly #ids: RequestIds;
  readonly #clock: Pick<Clock, "now">;
  readonly #failed: Counter;
  readonly #memory = new SlabAllocator();
  #waiting: OwnProposal[] = [];
  #mayHoldDuties = false;
  /** Since nothing waited. */
  #forwardedBytes = 0;
  /**
   * All that have a proposer, oldest first, among some that are over. Outcomes mostly come in this order: a Map by id
   * costs a busy member a tenth of its time.
   */
  #awaited: OwnProposal[] = [];
  /** Where in `#awaited` the next outcome is expected. */
  #next = 0;
  #pending = 0;
  #pendingBytes = 0;

  constructor(limits: ProposalLimits, dependencies: ProposalsDependencies) {
    this.#limits = limits;
    this.#ids = dependencies.ids;
    this.#clock = dependencies.clock;
    this.#failed = dependencies.failed;
  }

  /** How many wait to be handed to the core. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** How many proposers have not been told yet. */
  get pending(): number {
    return this.#pending;
  }

  get hasRoom(): boolean {
    const { maxPendingProposals, maxPendingBytes } = this.#limits;
    const items = Math.max(this.#pending, this.#waiting.length);
    return items < maxPendingProposals && this.#pendingBytes < maxPendingBytes;
  }

  /** Queues message[start, end) as the command `field`, or tells the proposer that it is too large. */
  addCommand(
    field: number,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    asker?: AuthInfo,
  ): void {
    const counter = this.#ids.next();
    const { prefix } = this.#ids;
    const header = asker?.headerBytes;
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
   * Commands that another member has sent here while leadership changes hands. They go on to the next leader, as far
   * as there is room: their member does not learn that they were dropped, and would wait until its time is over.
   */
  addForwarded(proposals: readonly Proposal[]): void {
    if (this.#waiting.length === 0) this.#forwardedBytes = 0;
    const startedMs = this.#clock.now();
    for (const { type, data } of proposals) {
      this.#forwardedBytes += data.length;
      if (!this.hasRoom || this.#forwardedBytes > this.#limits.maxPendingBytes) return;
      if (type === EntryType.normal)
        this.#waiting.push({ type, data, counter: 0, startedMs, proposer: elsewhere });
    }
  }

  /** The first that wait: `maxBytes` at most, but one in any case. They wait on until `handedOn` is called. */
  firstWaiting(maxBytes?: number): readonly Proposal[] {
    if (maxBytes === undefined) return this.#waiting;
    let bytes = 0;
    const count = this.#waiting.findIndex(({ data }, i) => {
      bytes += data.length;
      return i > 0 && bytes > maxBytes;
    });
    return count < 0 ? this.#waiting : this.#waiting.slice(0, count);
  }

  /** The core has made entries of the first `count`. */
  handedOn(count: number): void {
    this.#waiting = this.#waiting.slice(count);
  }

  /**
   * Forgets what waits and has no proposer. Those are the duties of a leader, as ending leases; one that leads no
   * more must not hand them on: the next leader may have given those leases more time.
   */
  forgetDuties(): void {
    if (!this.#mayHoldDuties) return;
    this.#mayHoldDuties = false;
    this.#waiting = this.#waiting.filter(isAwaited);
  }

  /** Whom to tell that the entry with this id is applied; undefined when it is another member's, or nobody waits. */
  take(idPrefix: number, counter: number): Proposer | undefined {
    if (idPrefix !== this.#ids.prefix || this.#pending === 0) return undefined;
    const at = this.#awaited[this.#next]?.counter === counter ? this.#next : this.#search(counter);
    const proposal = this.#awaited[at];
    if (proposal?.counter !== counter) return undefined;
    const proposer = this.#end(proposal);
    this.#next = at + 1;
    if (this.#awaited.length > 2 * this.#pending + 64) this.#dropEnded();
    return proposer;
  }

  /** Whether `take` would find a proposer. */
  has(idPrefix: number, counter: number): boolean {
    if (idPrefix !== this.#ids.prefix || this.#pending === 0) return false;
    const at = this.#awaited[this.#next]?.counter === counter ? this.#next : this.#search(counter);
    const proposal = this.#awaited[at];
    return proposal?.counter === counter && isAwaited(proposal);
  }

  /** Refuses all that began at `startedMs` or before. What still waits will never be applied; the rest may be. */
  endOlderThan(startedMs: number, refusalOf: (startedMs: number) => EtcdError): void {
    this.#waiting = this.#waiting.filter((proposal) => proposal.startedMs > startedMs);
    // A copy, since who is refused may propose again at once.
    for (const proposal of this.#awaited.filter((each) => each.startedMs <= startedMs)) {
      const proposer = this.#end(proposal);
      if (proposer === undefined) continue;
      this.#failed.value += 1;
      const { code, message } = refusalOf(proposal.startedMs);
      proposer.fail(code, message);
    }
    this.#dropEnded();
  }

  #add(
    type: Proposal["type"],
    data: Uint8Array,
    counter: number,
    proposer: Proposer | undefined,
  ): void {
    const proposal = { type, data, counter, startedMs: this.#clock.now(), proposer };
    this.#waiting.push(proposal);
    if (proposer === undefined) {
      this.#mayHoldDuties = true;
      return;
    }
    this.#awaited.push(proposal);
    this.#pending++;
    this.#pendingBytes += data.length;
  }

  #end(proposal: OwnProposal): Proposer | undefined {
    const { proposer } = proposal;
    if (proposer === undefined) return undefined;
    this.#pending--;
    this.#pendingBytes -= proposal.data.length;
    proposal.proposer = undefined;
    proposal.data = nothing;
    return proposer;
  }

  #dropEnded(): void {
    this.#awaited = this.#awaited.filter(isAwaited);
    this.#next = 0;
  }

  /** The first place in `#awaited` whose counter is not before this one. */
  #search(counter: number): number {
    const first = (this.#awaited[0] as OwnProposal).counter;
    const wanted = countersBetween(first, counter);
    let low = 0;
    for (let high = this.#awaited.length; low < high; ) {
      const middle = (low + high) >>> 1;
      const { counter: there } = this.#awaited[middle] as OwnProposal;
      if (countersBetween(first, there) < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** For rare calls: a copy of the reply that `propose` gets for its proposer, or its refusal as a StatusError. */
export function outcomeOf(propose: (proposer: Proposer) => void): Promise<Uint8Array> {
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
