// Follows one call of any protocol, counts it as load and passes it on to the audit log.
//
// A unary call is counted when it ends, and a stream with each message. The caller is identified when
// the call begins, because the call itself may end its login, for example by changing a password.

import { emptyBytes } from "../../../base/bytes.ts";
import type { CallTap } from "../../../base/call-tap.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { TurnClock } from "../../../io/time/turn-clock.ts";
import type { Caller } from "../../member/admission/caller.ts";
import { AuditedCall, type CallAudit, type WatchedRange } from "../audit/call-audit.ts";
import type { Call, Callers } from "../auth/callers.ts";
import type { CallKind } from "../call-kinds.ts";
import type { CallOrigin, ConnectionOrigins } from "../call-origin.ts";
import { resultOf } from "../call-result.ts";
import type { LoadHistory } from "../load/load-history.ts";
import type { LoadRow } from "../load/load-interval.ts";
import type { RequestKeyView } from "../load/request-key.ts";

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

/** Ranges, and requests of at least this size, are timed exactly and may use the reserved rows. */
const minCostlyBytes = 16 * 1024;
const maxMicroseconds = 0x7fff_ffff;

export class CallActivity implements CallTap {
  readonly #method: MethodActivity;
  readonly #call: Call;
  readonly #source: ConnectionOrigins | CallActivity;
  readonly #audited: AuditedCall | undefined;
  #origin: CallOrigin;
  #row: LoadRow | undefined = undefined;
  /** An integer from `microsecondsOf`, or -1 until the request has arrived. */
  #startedUs = -1;
  #receivedBytes = 0;
  #isWrite = false;
  #isCostly = false;
  #isCounted = false;
  #isIdentified = false;

  /** `source` is the call's connection, or the composite call on whose behalf it is made. */
  constructor(method: MethodActivity, call: Call, source: ConnectionOrigins | CallActivity) {
    this.#method = method;
    this.#call = call;
    this.#source = source;
    this.#origin = this.#identify();
    const { audit, kind, name } = method;
    this.#audited =
      audit && new AuditedCall(kind, source instanceof CallActivity ? source.#method.name : name);
  }

  /** A member may learn a token's user only while the call waits, so an anonymous call asks again. */
  get origin(): CallOrigin {
    if (!this.#isIdentified) this.#origin = this.#identify();
    return this.#origin;
  }

  get caller(): Caller {
    return this.origin.caller;
  }

  get callerId(): string {
    return this.caller.id;
  }

  /** The prefix for which the call is counted. */
  get prefix(): Buffer {
    return this.#row?.prefix ?? emptyBytes;
  }

  onRequest(source: Buffer, start: number, end: number): void {
    const { kind, key, history, isUnary, clock, turnClock } = this.#method;
    if (kind === "watch" || kind === "composite") return;
    const nowMs = turnClock.now();
    this.#receivedBytes = end - start;
    if (kind === "range" || kind === "put" || kind === "txn" || kind === "delete") {
      key.read(kind, source, start, end);
      this.#isWrite = key.isWrite;
      this.#isCostly = key.isRange || end - start >= minCostlyBytes;
      const { caller } = this.#origin;
      this.#row = history.at(nowMs).rowOf(caller, source, key.start, key.end, this.#isCostly);
    }
    this.#startedUs = microsecondsOf(this.#isCostly ? clock.now() : nowMs);
    if (kind !== "renew") this.#audited?.setRequest(source, start, end);
    if (!isUnary) this.#countRequest(this.#currentRow());
  }

  onReply(source: Uint8Array, start: number, end: number): void {
    if (this.#method.kind === "composite") return;
    if (!this.#isCounted) this.#countEnd().sentBytes += end - start;
    if (this.#audited) this.#method.audit?.onReply(this.#audited, this.#origin, source, start, end);
  }

  onSent(bytes: number): void {
    const { kind } = this.#method;
    if (this.#isCounted || kind === "watch" || kind === "composite") return;
    this.#currentRow().sentBytes += bytes;
  }

  onAnswer(code: StatusCode, message: string): void {
    if (this.#countStatus(code, message) && this.#audited)
      this.#method.audit?.onAnswer(this.#audited, this.#origin, code, message);
  }

  onCancel(code: StatusCode, message: string): void {
    if (this.#countStatus(code, message) && this.#audited)
      this.#method.audit?.onCancel(this.#audited, this.#origin, code, message);
  }

  /** Counts a request of a Watch stream. Only a request to create a watch has a `range`. */
  countWatchRequest(range: WatchedRange | undefined, bytes: number): void {
    const row = this.#rowOf(range ? countedKeyOf(range) : emptyBytes);
    row.calls++;
    row.receivedBytes += bytes;
  }

  /** Called when a watch is created, or is refused for the given reason. */
  onWatch(range: WatchedRange, refusal: string | undefined): void {
    if (refusal !== undefined) this.#countRefusal(this.#rowOf(countedKeyOf(range)));
    if (this.#audited) this.#method.audit?.onWatch(this.#audited, this.origin, range, refusal);
  }

  /** Counts the events that were sent to one watch of this stream. */
  countEvents(watch: { row: LoadRow | undefined; readonly key: Uint8Array }, bytes: number): void {
    const { history, turnClock } = this.#method;
    history.at(turnClock.now());
    if (!watch.row?.isOpen) watch.row = this.#rowOf(watch.key);
    watch.row.sentBytes += bytes;
  }

  #identify(): CallOrigin {
    const source = this.#source;
    if (source instanceof CallActivity) return source.origin;
    const { callers } = this.#method;
    const user = callers.nameOf(this.#call);
    // A stream can outlast the enabling of authentication.
    this.#isIdentified = user !== undefined || (this.#method.isUnary && !callers.isEnabled);
    return source.of(this.#call.headers, user);
  }

  /** Returns false for a composite call whose inner calls have already shown what happened. */
  #countStatus(code: StatusCode, message: string): boolean {
    const isRefused = code !== Status.OK && resultOf(code, message) === "refused";
    if (this.#method.kind === "composite" && (this.#isCounted || !isRefused)) return false;
    if (this.#isCounted) return true;
    const row = this.#countEnd();
    if (isRefused) this.#countRefusal(row);
    return true;
  }

  #countRefusal(row: LoadRow): void {
    row.refusals++;
    if (this.#source instanceof CallActivity) this.#source.#isCounted = true;
  }

  #countEnd(): LoadRow {
    const { isUnary, clock, turnClock } = this.#method;
    const row = this.#currentRow();
    this.#isCounted = true;
    if (!isUnary) return row;
    this.#countRequest(row);
    const endUs = microsecondsOf(this.#isCostly ? clock.now() : turnClock.now());
    if (this.#startedUs >= 0) row.timeUs += (endUs - this.#startedUs) & maxMicroseconds;
    return row;
  }

  #countRequest(row: LoadRow): void {
    const { kind } = this.#method;
    row.calls++;
    row.receivedBytes += this.#receivedBytes;
    if (this.#isWrite) row.writes++;
    else if (kind === "grant") row.leaseGrants++;
    else if (kind === "renew") row.leaseRenewals++;
  }

  /** The row changes if its interval has ended, or if the caller has become known. */
  #currentRow(): LoadRow {
    const { history, turnClock } = this.#method;
    history.at(turnClock.now());
    const { caller } = this;
    if (!this.#row?.isOpen || this.#row.caller?.user !== caller.user)
      this.#row = this.#rowOf(this.prefix);
    return this.#row;
  }

  #rowOf(key: Uint8Array): LoadRow {
    const { history, turnClock } = this.#method;
    return history.at(turnClock.now()).rowOf(this.caller, key, 0, key.length, this.#isCostly);
  }
}

/** Returns the activity of a server's call, which a call in a unit test lacks. */
export function activityOf(call: object): CallActivity | undefined {
  const { tap } = call as { readonly tap?: unknown };
  return tap instanceof CallActivity ? tap : undefined;
}

/** As in `RequestKeyView`, a single key loses its last byte, so that no prefix is a whole key. */
function countedKeyOf({ key, rangeEnd }: WatchedRange): Buffer {
  return rangeEnd.length > 0 ? key : key.subarray(0, -1);
}

/** The result wraps after 35 minutes. Unlike a fraction, it fits into a field without an allocation. */
function microsecondsOf(ms: number): number {
  return (ms * 1000) & maxMicroseconds;
}
