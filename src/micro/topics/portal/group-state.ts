// A member's local view of its consumer group. It determines which messages are unclaimed, which
// member should claim each, and how far all messages are acknowledged. It does no I/O and is only
// advisory, because the store decides each claim.

import { isFor } from "./topic-keys.ts";

/** The claim state of one message. */
export interface ClaimState {
  /** Number of deliveries so far. */
  readonly attempt: number;
  /** The member that owns the message, or "" if it was released. */
  readonly by: string;
  readonly isDone: boolean;
}

export interface StoredClaimState extends ClaimState {
  readonly modRevision: number;
}

export interface Candidate {
  /** The message's create revision. */
  readonly revision: number;
  readonly key: string;
  readonly state: StoredClaimState | undefined;
}

interface PendingMessage {
  readonly revision: number;
  readonly key: string;
  /** When this member first saw the message. */
  readonly seenMs: number;
}

/**
 * How long a member waits, per rank, before it claims a message that is assigned to another member.
 */
const rankDelayMs = 20;
/** Number of messages, per group member, to scan for one that is assigned to this member. */
const lookAhead = 16;

export class GroupState {
  readonly #group: string;
  readonly #self: string;
  readonly #claims = new Map<number, StoredClaimState>();
  /** The keys of the messages that still exist in the topic. */
  readonly #existingKeys = new Set<string>();
  /** The revisions of the messages that this member holds. */
  readonly #held = new Set<number>();
  #members: readonly string[] = [];
  /** The messages above the acknowledgement floor. `#sort` orders them by revision. */
  #waiting: PendingMessage[] = [];
  #isSorted = true;
  #ackFloor: number;

  constructor(group: string, self: string, ackFloor: number) {
    this.#group = group;
    this.#self = self;
    this.#ackFloor = ackFloor;
  }

  /** The acknowledgement floor. Every message up to this revision is settled. */
  get ackFloor(): number {
    return this.#ackFloor;
  }

  added(key: string, revision: number, nowMs: number): void {
    if (revision <= this.#ackFloor || !isFor(key, this.#group) || this.#existingKeys.has(key))
      return;
    const last = this.#waiting.at(-1);
    if (last && last.revision > revision) this.#isSorted = false;
    this.#existingKeys.add(key);
    this.#waiting.push({ revision, key, seenMs: nowMs });
  }

  removed(key: string): void {
    this.#existingKeys.delete(key);
  }

  hold(revision: number): void {
    this.#held.add(revision);
  }

  release(revision: number): void {
    this.#held.delete(revision);
  }

  /** Records a message's claim state, unless a newer state is already known. */
  updateClaim(revision: number, state: StoredClaimState): void {
    if (revision <= this.#ackFloor) return;
    const known = this.#claims.get(revision);
    if (known === undefined || known.modRevision < state.modRevision)
      this.#claims.set(revision, state);
  }

  setMembers(ids: readonly string[]): void {
    this.#members = [...ids].sort();
  }

  advanceAckFloor(revision: number): void {
    if (revision <= this.#ackFloor) return;
    this.#ackFloor = revision;
    for (const known of this.#claims.keys()) if (known <= revision) this.#claims.delete(known);
    this.#sort();
    const rest = this.#waiting.findIndex((waiting) => waiting.revision > revision);
    const settled = this.#waiting.splice(0, rest === -1 ? this.#waiting.length : rest);
    for (const { key } of settled) this.#existingKeys.delete(key);
  }

  /**
   * Returns up to `max` messages to claim, in order. If there are none, returns how long to wait,
   * which is Infinity if only a change can produce one.
   */
  next(
    nowMs: number,
    max: number,
  ): { readonly candidates: readonly Candidate[] } | { readonly waitMs: number } {
    this.#sort();
    let waitMs = Number.POSITIVE_INFINITY;
    const own: Candidate[] = [];
    let first: Candidate | undefined;
    let scanned = 0;
    for (const { revision, key, seenMs } of this.#waiting) {
      const state = this.#claims.get(revision);
      if (!this.#existingKeys.has(key) || !this.#isFree(revision, state)) continue;
      const rank = this.#rank(revision);
      if (rank === 0 && own.push({ revision, key, state }) >= max) break;
      const leftMs = seenMs + rank * rankDelayMs - nowMs;
      if (leftMs <= 0) first ??= { revision, key, state };
      waitMs = Math.min(waitMs, leftMs);
      if (++scanned >= lookAhead * this.#members.length) break;
    }
    if (own.length > 0) return { candidates: own };
    return first ? { candidates: [first] } : { waitMs };
  }

  /**
   * Returns the highest revision up to which all messages are settled, looking at most `steps`
   * messages ahead.
   */
  settledUpTo(steps: number): number {
    this.#sort();
    let upTo = this.#ackFloor;
    for (const { revision, key } of this.#waiting) {
      const isOpen = this.#existingKeys.has(key) && !this.#claims.get(revision)?.isDone;
      if (isOpen || steps-- <= 0) break;
      upTo = revision;
    }
    return upTo;
  }

  #isFree(revision: number, state: StoredClaimState | undefined): boolean {
    if (this.#held.has(revision)) return false;
    if (state === undefined) return true;
    // A claim by this member that it does not hold means that the claim's reply was lost.
    const isUnowned =
      state.by === "" || state.by === this.#self || !this.#members.includes(state.by);
    return !state.isDone && isUnowned;
  }

  /**
   * Returns this member's rank for a message, where 0 means it claims first. Members need not
   * agree, because ranks only reduce contention.
   */
  #rank(revision: number): number {
    const count = this.#members.length;
    const self = this.#members.indexOf(this.#self);
    if (count <= 1 || self === -1) return 0;
    const first = (Math.imul(revision, 0x9e37_79b1) >>> 8) % count;
    return (self - first + count) % count;
  }

  #sort(): void {
    if (this.#isSorted) return;
    this.#waiting.sort((a, b) => a.revision - b.revision);
    this.#isSorted = true;
  }
}

export function encodeClaimState(state: ClaimState): string {
  return JSON.stringify(state);
}

/** Decodes a claim state. Returns undefined if the text is malformed. */
export function decodeClaimState(text: string, modRevision: number): StoredClaimState | undefined {
  try {
    const { attempt, by, isDone } = JSON.parse(text) as ClaimState;
    return { attempt: Number(attempt), by: String(by), isDone: isDone === true, modRevision };
  } catch {
    return undefined;
  }
}
