// Follows one call of any protocol, counts it as load and passes it on to the audit log.
//
// A unary call is counted when it ends, and a stream with each message. Most calls of a busy
// connection are not counted at all (call-sampler.ts), so a call only notes its key when it begins.

import { emptyBytes } from "../../../base/bytes.ts";
import type { CallTap } from "../../../base/call-tap.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { TurnClock } from "../../../io/time/turn-clock.ts";
import { hasPrefix, requestPrefixBytes } from "../../../wire/write-numbers.ts";
import type { Caller } from "../../member/admission/caller.ts";
import { AuditedCall, type CallAudit, type WatchedRange } from "../audit/call-audit.ts";
import type { Call, Callers } from "../auth/callers.ts";
import type { CallOrigin, ConnectionOrigins } from "../call-origin.ts";
import { resultOf } from "../call-result.ts";
import type { LoadHistory } from "../load/load-history.ts";
import { type CountedKey, maxPrefixBytes } from "../load/load-interval.ts";
import type { LoadRow } from "../load/load-row.ts";
import type { RequestKeyView } from "../load/request-key.ts";
import type { CallKind } from "../method-rules.ts";

/** The properties of a method, and the collaborators that all calls of a member share. */
export interface MethodActivity {
  readonly name: string;
  readonly kind: CallKind;
  readonly isUnary: boolean;
  readonly callers: Pick<Callers, "isEnabled" | "nameOf">;
  readonly history: LoadHistory;
  readonly audit: CallAudit | undefined;
  readonly key: RequestKeyView;
  readonly clock: Pick<Clock, "now">;
  readonly turnClock: TurnClock;
}

/** A range, or a call with a message of this size, is never sampled and may use the reserved rows. */
const minCostlyBytes = 16 * 1024;
const maxMicroseconds = 0x7fff_ffff;

export class CallActivity implements CallTap {
  readonly #method: MethodActivity;
  readonly #call: Call;
  readonly #source: ConnectionOrigins | CallActivity;
  readonly #audited: AuditedCall | undefined;
  #origin: CallOrigin | undefined = undefined;
  /** The call counts for the levels that end within #key[#keyStart, #keyEnd). A single key has one more byte. */
  #key = emptyBytes;
  #keyStart = 0;
  #keyEnd = -1;
  /** An integer from `microsecondsOf`, or -1 until the request has arrived. */
  #startedUs = -1;
  #receivedBytes = 0;
  #sentBytes = 0;
  #isWrite = false;
  /** A request that is not small is costly. */
  #request: "small" | "large" | "range" = "small";
  #isCounted = false;

  /** `source` is the call's connection, or the composite call on whose behalf it is made. */
  constructor(method: MethodActivity, call: Call, source: ConnectionOrigins | CallActivity) {
    this.#method = method;
    this.#call = call;
    this.#source = source;
    const { audit, kind, name } = method;
    this.#audited =
      audit && new AuditedCall(kind, source instanceof CallActivity ? source.#method.name : name);
    // A login can end before the call does, for example if the call changes its user's password.
    if (audit || kind === "administration" || kind === "composite") this.#identify();
  }

  /** A member may learn a token's user only while the call waits, so an anonymous call asks again. */
  get origin(): CallOrigin {
    const known = this.#origin;
    const isFinal = known && (known.caller.user !== undefined || !this.#method.callers.isEnabled);
    return isFinal ? known : this.#identify();
  }

  get caller(): Caller {
    return this.origin.caller;
  }

  get callerId(): string {
    return this.caller.id;
  }

  /** The part of the request's key from which its prefix is taken. */
  get key(): Buffer {
    const end = Math.min(this.#keyEnd, this.#keyStart + maxPrefixBytes);
    return this.#key.subarray(this.#keyStart, Math.max(end, 0));
  }

  onRequest(source: Buffer, messageStart: number, end: number): void {
    const { kind, key, isUnary, clock, turnClock } = this.#method;
    const isNumbered = hasPrefix(source, messageStart, end, requestPrefixBytes);
    const start = isNumbered ? messageStart + requestPrefixBytes : messageStart;
    if (kind === "range" || kind === "put" || kind === "txn" || kind === "delete") {
      key.read(kind, source, start, end);
      this.#key = source;
      this.#keyStart = key.start;
      this.#keyEnd = key.end;
      this.#isWrite = key.isWrite;
      if (end - start >= minCostlyBytes) this.#releaseRequest();
      if (key.isRange) this.#request = "range";
    } else if (kind === "watch" || kind === "composite") return;
    this.#receivedBytes = end - start;
    // The clock of the turn would give no time to a list that is answered at once.
    this.#startedUs = microsecondsOf(this.#request !== "small" ? clock.now() : turnClock.now());
    if (kind !== "renew") this.#audited?.setRequest(source, start, end);
    if (!isUnary) this.#countRequest(this.#ownRow(), 1);
  }

  onReply(source: Uint8Array, start: number, end: number): void {
    if (this.#method.kind === "composite") return;
    this.#sentBytes = end - start;
    this.#countEnd(false);
    if (this.#audited) this.#method.audit?.onReply(this.#audited, this.origin, source, start, end);
  }

  onSent(bytes: number): void {
    const { kind, isUnary } = this.#method;
    if (isUnary) this.#sentBytes += bytes;
    else if (kind !== "watch" && kind !== "composite") this.#ownRow().sentBytes += bytes;
  }

  onAnswer(code: StatusCode, message: string): void {
    if (this.#countStatus(code, message) && this.#audited)
      this.#method.audit?.onAnswer(this.#audited, this.origin, code, message);
  }

  onCancel(code: StatusCode, message: string): void {
    if (this.#countStatus(code, message) && this.#audited)
      this.#method.audit?.onCancel(this.#audited, this.origin, code, message);
  }

  /** Notes that the call is about to get the answer of another copy of its write. */
  markRepeated(needsRecord: boolean): void {
    if (this.#audited) this.#audited.repeat = needsRecord ? "recorded" : "omitted";
  }

  /** Counts a request of a Watch stream. Only a request to create a watch has a `range`. */
  countWatchRequest(range: WatchedRange | undefined, bytes: number): void {
    const row = range ? this.#watchRow(countedKeyOf(range)) : this.#ownRow();
    row.calls++;
    row.receivedBytes += bytes;
  }

  /** Called when a watch is created, or is refused for the given reason. */
  onWatch(range: WatchedRange, refusal: string | undefined): void {
    if (refusal !== undefined) this.#countRefusal(this.#watchRow(countedKeyOf(range)));
    if (this.#audited) this.#method.audit?.onWatch(this.#audited, this.origin, range, refusal);
  }

  /** Counts the events that were sent to one watch of this stream. */
  countEvents(
    watch: { row: LoadRow | undefined; readonly counted: CountedKey },
    bytes: number,
  ): void {
    const { history, turnClock } = this.#method;
    // This closes the watch's row if its interval has ended.
    history.at(turnClock.now());
    if (!watch.row?.isOpen) watch.row = this.#watchRow(watch.counted);
    watch.row.sentBytes += bytes;
  }

  #identify(): CallOrigin {
    const source = this.#source;
    this.#origin =
      source instanceof CallActivity
        ? source.origin
        : source.of(this.#call.headers, this.#method.callers.nameOf(this.#call));
    return this.#origin;
  }

  /** Copies the key, so that a large write is not held twice until it is applied. */
  #releaseRequest(): void {
    const length = Math.min(this.#keyEnd - this.#keyStart, maxPrefixBytes);
    this.#key = Buffer.from(
      this.#key.subarray(this.#keyStart, this.#keyStart + Math.max(length + 1, 0)),
    );
    this.#keyStart = 0;
    this.#keyEnd = length;
    this.#request = "large";
  }

  /** Returns false for a composite call whose inner calls have already shown what happened. */
  #countStatus(code: StatusCode, message: string): boolean {
    const isRefused = code !== Status.OK && resultOf(code, message) === "refused";
    if (this.#method.kind === "composite" && (this.#isCounted || !isRefused)) return false;
    if (isRefused && !this.#isCounted) this.#countRefusal(this.#ownRow());
    this.#countEnd(isRefused);
    return true;
  }

  #countRefusal(row: LoadRow): void {
    row.refusals++;
    if (this.#source instanceof CallActivity) this.#source.#isCounted = true;
  }

  #countEnd(isRefused: boolean): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    const { isUnary, history, turnClock } = this.#method;
    if (!isUnary) return;
    const isCheap =
      this.#keyEnd > 0 && this.#request === "small" && this.#sentBytes < minCostlyBytes;
    const source = this.#source;
    const isSampled = isCheap && !isRefused && !(source instanceof CallActivity);
    const weight = isSampled ? source.sampler.weightIn(history.at(turnClock.now())) : 1;
    if (weight > 0) this.#countUnary(weight);
  }

  #countUnary(weight: number): void {
    const { clock, turnClock } = this.#method;
    const endUs = microsecondsOf(this.#request !== "small" ? clock.now() : turnClock.now());
    const row = this.#ownRow();
    this.#countRequest(row, weight);
    row.sentBytes += weight * this.#sentBytes;
    if (this.#startedUs >= 0) row.timeUs += weight * ((endUs - this.#startedUs) & maxMicroseconds);
  }

  #countRequest(row: LoadRow, weight: number): void {
    const { kind } = this.#method;
    row.calls += weight;
    row.receivedBytes += weight * this.#receivedBytes;
    if (this.#isWrite) row.writes += weight;
    else if (kind === "grant") row.leaseGrants += weight;
    else if (kind === "renew") row.leaseRenewals += weight;
  }

  #ownRow(): LoadRow {
    return this.#rowOf(this.#key, this.#keyStart, this.#keyEnd, this.#request === "range");
  }

  #watchRow({ key, isRange }: CountedKey): LoadRow {
    return this.#rowOf(key, 0, isRange ? key.length : key.length - 1, isRange);
  }

  #rowOf(key: Uint8Array, start: number, end: number, isRange: boolean): LoadRow {
    const { history, turnClock } = this.#method;
    const isCostly = this.#request !== "small" || this.#sentBytes >= minCostlyBytes;
    return history.at(turnClock.now()).keyRowOf(this.caller, key, start, end, isRange, isCostly);
  }
}

/** Returns the activity of a server's call, which a call in a unit test lacks. */
export function activityOf(call: object): CallActivity | undefined {
  const { tap } = call as { readonly tap?: unknown };
  return tap instanceof CallActivity ? tap : undefined;
}

function countedKeyOf({ key, rangeEnd }: WatchedRange): CountedKey {
  return { key, isRange: rangeEnd.length > 0 };
}

/** The result wraps after 35 minutes. Unlike a fraction, it fits into a field without an allocation. */
function microsecondsOf(ms: number): number {
  return (ms * 1000) & maxMicroseconds;
}
