// Decides which calls the audit log records, and with which result (see method-rules.ts for the rules).
//
// The member that receives a call records it, because only that member knows the caller. Nothing is
// added to the Raft log. A client can hang up right after it has sent a write, and the write is still
// applied. Such a call therefore waits for the answer that its client no longer gets.

import { emptyBytes } from "../../../base/bytes.ts";
import { FieldReader } from "../../../base/encoding/varint.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { HttpRequest } from "../../../rpc/http2/http-handler.ts";
import { copyRefusalOf } from "../../../wire/write-numbers.ts";
import { revokedId } from "../../member/apply/apply-lease.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { Callers } from "../auth/callers.ts";
import { type CallOrigin, ConnectionOrigins } from "../call-origin.ts";
import { type CallResult, resultOf } from "../call-result.ts";
import type { CallKind } from "../method-rules.ts";
import { adminFieldsOf } from "./admin-fields.ts";
import type { AuditLog } from "./audit-log.ts";
import { LeaseAudit } from "./lease-audit.ts";
import type { RecordWriter } from "./record-writer.ts";
import { RequestKeys, type RequestKeysOptions } from "./request-keys.ts";

export interface CallAuditOptions extends RequestKeysOptions {
  /** The time after which the member fails a write that has not been applied. */
  readonly requestTimeoutMs: number;
}

export interface CallAuditDependencies {
  readonly log: AuditLog;
  readonly replica: Pick<Replica, "store" | "lessor">;
  readonly callers: Pick<Callers, "isEnabled" | "nameOf">;
  readonly clock: Clock;
}

export interface WatchedRange {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** Cancelled calls beyond this limit are recorded at once, with an unknown result. */
const maxCancelledBytes = 64 * 1024 * 1024;
const bytesPerCancelledCall = 1024;
const unchangingKinds: ReadonlySet<CallKind> = new Set(["range", "watch", "renew", "query"]);
const headerTag = 0x0a;
const revisionField = 3;
const grantedIdField = 2;

export class CallAudit {
  readonly #options: CallAuditOptions;
  readonly #dependencies: CallAuditDependencies;
  readonly #writer: RecordWriter;
  readonly #keys: RequestKeys;
  readonly #leases: LeaseAudit;
  readonly #reply = new FieldReader(emptyBytes);
  readonly #cancelled = new Map<AuditedCall, { readonly timer: Timer; giveUp(): void }>();
  #cancelledBytes = 0;

  constructor(options: CallAuditOptions, dependencies: CallAuditDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { log, replica } = dependencies;
    this.#writer = log.writer;
    this.#keys = new RequestKeys(options, log.writer);
    this.#leases = new LeaseAudit(log.writer, replica.lessor);
    replica.lessor.observer = this.#leases;
    // The replica may be the successor of one that was repaired.
    log.settleCalls();
    log.settleCalls = () => {
      for (const { giveUp } of this.#cancelled.values()) giveUp();
    };
  }

  onReply(call: AuditedCall, origin: CallOrigin, reply: Uint8Array, start: number, end: number) {
    if (!this.#takes(call, "ok") || call.repeat === "omitted") return;
    const revision = this.#revisionOf(reply, start, end);
    const result = call.repeat ? "repeated" : "ok";
    this.#record(call, origin, result, "", revision, this.#reply.reset(reply, start, end));
  }

  onAnswer(call: AuditedCall, origin: CallOrigin, code: StatusCode, message: string): void {
    let result = resultOf(code, message);
    // etcd has no status for the login of a user without a password.
    if (call.kind === "login" && code === Status.UNKNOWN) result = "refused";
    // An interrupted read stays unknown, because its client may have received some of the values.
    if (result === "unknown" && call.request === undefined) result = "failed";
    // Such a copy has no effect. Its client sends another, or the applied one has its own record.
    const isOmitted = call.repeat === "omitted" || copyRefusalOf(message) !== undefined;
    if (this.#takes(call, result) && !isOmitted)
      this.#record(call, origin, result, message, this.#revision, undefined);
  }

  onCancel(call: AuditedCall, origin: CallOrigin, code: StatusCode, message: string): void {
    const giveUp = () => this.onAnswer(call, origin, code, message);
    const isPending = mayHaveEffect(call) && resultOf(code, message) === "unknown";
    if (call.isSettled || !isPending || this.#cancelledBytes > maxCancelledBytes) return giveUp();
    const { clock } = this.#dependencies;
    const timer = clock.setTimer(this.#options.requestTimeoutMs, giveUp, { unref: true });
    this.#cancelled.set(call, { timer, giveUp });
    this.#cancelledBytes += bytesPerCancelledCall + call.end - call.start;
  }

  onWatch(call: AuditedCall, origin: CallOrigin, range: WatchedRange, refusal = ""): void {
    if (!refusal && !this.#keys.isAudited(range.key, range.rangeEnd)) return;
    const result = refusal ? "refused" : "ok";
    this.#writer.beginCall(call.operation, origin, result, refusal, this.#revision);
    this.#writer.range("watch", range.key, range.rangeEnd);
    this.#writer.end();
  }

  /** Records a request to an administrative HTTP endpoint, or one that never reached the gateway. */
  onHttp(request: HttpRequest, path: string, result: CallResult, error: string): void {
    const { remoteAddress: address, secure, method } = request;
    const { authorization, "user-agent": library } = request.headers;
    const user = this.#dependencies.callers.nameOf({
      headers: authorization === undefined ? [] : ["authorization", authorization],
      peer: { address, secure, certificate: undefined },
    });
    const peer = { address, certificate: request.peerCertificate() };
    const origin = new ConnectionOrigins("http", peer, library).of([], user);
    this.#writer.beginCall(`${method} ${path}`, origin, result, error, this.#revision);
    this.#writer.end();
  }

  get state(): AuditLog["state"] {
    return this.#dependencies.log.state;
  }

  get #revision(): number {
    return this.#dependencies.replica.store.currentRevision;
  }

  /** Settles a call. Returns false if it was settled before, or if its kind rules out a record. */
  #takes(call: AuditedCall, result: CallResult): boolean {
    if (call.isSettled) return false;
    call.isSettled = true;
    const cancelled = this.#cancelledBytes > 0 && this.#cancelled.get(call);
    if (cancelled) {
      cancelled.timer.cancel();
      this.#cancelled.delete(call);
      this.#cancelledBytes -= bytesPerCancelledCall + call.end - call.start;
    }
    if (result === "refused" || call.kind === "put") return true;
    if (call.kind === "range") return this.#options.readPrefixes.length > 0;
    return !unchangingKinds.has(call.kind);
  }

  #record(
    call: AuditedCall,
    origin: CallOrigin,
    result: CallResult,
    error: string,
    revision: number,
    reply: FieldReader | undefined,
  ): void {
    const writer = this.#writer;
    writer.beginCall(call.operation, origin, result, error, revision);
    // A client without credentials can cause this result at will, by hanging up.
    if (result === "unknown" && !origin.caller.user && this.#dependencies.callers.isEnabled)
      writer.markRefusal(origin);
    let isWanted = true;
    try {
      isWanted = call.request === undefined || this.#describe(call, call.request, result, reply);
    } catch (error) {
      // The record of a malformed request has no details.
      if (!(error instanceof StatusError)) throw error;
    }
    if (isWanted || result === "refused") writer.end();
  }

  /** Adds the details of a request. Returns false if they show that it needs no record. */
  #describe(call: AuditedCall, request: Buffer, result: CallResult, reply?: FieldReader): boolean {
    const { kind, start, end } = call;
    const writer = this.#writer;
    switch (kind) {
      case "put":
      case "delete":
      case "range":
      case "txn":
        return this.#keys.write(kind, request, start, end, reply, result === "refused");
      case "grant":
        while (reply?.next()) if (reply.field === grantedIdField) writer.lease(reply.uint64Big());
        return true;
      case "revoke":
        this.#leases.describe(revokedId(request, start, end), result === "ok");
        return true;
      default: {
        const fields = adminFieldsOf(call.operation, request, start, end);
        if (fields) writer.field("request", fields);
        return kind !== "alarm" || fields?.action !== "GET";
      }
    }
  }

  /** A reply can be sent after later writes, so the revision comes from its header if it has one. */
  #revisionOf(reply: Uint8Array, start: number, end: number): number {
    if (start === end || reply[start] !== headerTag) return this.#revision;
    // A header is shorter than 128 bytes, so its length takes one byte.
    const header = this.#reply.reset(reply, start + 2, start + 2 + (reply[start + 1] as number));
    while (header.next()) if (header.field === revisionField) return header.int64();
    return this.#revision;
  }
}

/** The audit log's state of one call. */
export class AuditedCall {
  readonly kind: CallKind;
  readonly operation: string;
  /** The request is in request[start, end), once it has arrived. */
  request: Buffer | undefined = undefined;
  start = 0;
  end = 0;
  isSettled = false;
  /** Set if the call gets the answer of another copy of its write. */
  repeat: "recorded" | "omitted" | undefined = undefined;

  constructor(kind: CallKind, operation: string) {
    this.kind = kind;
    this.operation = operation;
  }

  setRequest(request: Buffer, start: number, end: number): void {
    this.request = request;
    this.start = start;
    this.end = end;
  }
}

function mayHaveEffect({ kind, request }: AuditedCall): boolean {
  return request !== undefined && !unchangingKinds.has(kind);
}
