// An in-process client with which the Lock and Election services call this member's KV, Lease and
// Watch methods. Inner calls carry the credentials of the outer call. As in etcd, an inner failure
// reaches the outer caller as UNKNOWN with the inner error's text. Only `outOfService` keeps its code,
// so that the caller continues on another member.

import type { PeerCertificate } from "node:tls";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { QueueChange, QueueKeys, QueueStore } from "../../../client/key-queue/key-queue.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { CallContext } from "../../../rpc/grpc/server-types.ts";
import type { MessageType } from "../../../rpc/grpc/types.ts";
import { EtcdErrors, outOfService } from "../../../wire/errors.ts";
import { Event_EventType } from "../../../wire/generated/kv.ts";
import type { ResponseHeader } from "../../../wire/generated/rpc.ts";
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  WatchRequest,
  WatchResponse,
} from "../../../wire/generated/rpc.ts";
import { isRepeated, repeatingHeaders } from "../../../wire/repeated-calls.ts";
import { activityOf } from "../activity/call-activity.ts";
import { LocalCall, LocalSession } from "../gateway/local-call.ts";

export type LocalServer = Pick<GrpcServer, "onStream">;

/** The metadata that inner calls inherit from the outer call. */
const inheritedMetadata: ReadonlySet<string> = new Set([
  "token",
  "authorization",
  // This header marks the certificate as a gateway's, so that it is not used as the caller's
  // identity.
  "grpcgateway-accept",
]);

/**
 * Maximum number of changes buffered for a slow reader. Beyond it the watch ends, and the reader
 * reads the current state again.
 */
const maxWaiting = 1024;

type Init<Type> = Type extends { fromPartial(partial: infer Partial): unknown } ? Partial : never;

export class CallerClient implements QueueStore {
  readonly #server: LocalServer;
  readonly #session: LocalSession;
  readonly #metadata: readonly string[];
  readonly #signal: AbortSignal | undefined;

  /**
   * Creates a client that acts on behalf of `call`. Inner calls are cancelled by `signal`, which
   * defaults to the outer call's signal. A `token` replaces the outer call's credentials.
   */
  constructor(
    server: LocalServer,
    call: CallContext,
    { signal = call.signal, token }: { signal?: AbortSignal; token?: string | undefined } = {},
  ) {
    const { address, secure, certificate } = call.peer;
    this.#server = server;
    this.#session = new LocalSession(address, secure, certificate as PeerCertificate | undefined);
    this.#session.origins = activityOf(call);
    // The first token in the metadata takes precedence.
    const metadata: string[] = token === undefined ? [] : ["token", token];
    for (const [name, value] of call.metadata) {
      if (inheritedMetadata.has(name) && typeof value === "string") metadata.push(name, value);
    }
    if (isRepeated(call)) metadata.push(...repeatingHeaders);
    this.#metadata = metadata;
    this.#signal = signal;
  }

  range(request: Init<typeof RangeRequest>): Promise<RangeResponse> {
    return this.#unary("/etcdserverpb.KV/Range", RangeRequest, RangeResponse, request);
  }

  deleteRange(request: Init<typeof DeleteRangeRequest>): Promise<DeleteRangeResponse> {
    const path = "/etcdserverpb.KV/DeleteRange";
    return this.#unary(path, DeleteRangeRequest, DeleteRangeResponse, request);
  }

  txn(request: Init<typeof TxnRequest>): Promise<TxnResponse> {
    return this.#unary("/etcdserverpb.KV/Txn", TxnRequest, TxnResponse, request);
  }

  grant(request: Init<typeof LeaseGrantRequest>): Promise<LeaseGrantResponse> {
    const path = "/etcdserverpb.Lease/LeaseGrant";
    return this.#unary(path, LeaseGrantRequest, LeaseGrantResponse, request);
  }

  throwIfCancelled(): void {
    if (this.#signal?.aborted) throw cancelled();
  }

  async *changes(keys: QueueKeys, startRevision: number): AsyncGenerator<QueueChange, void> {
    const waiting: QueueChange[] = [];
    const changed = new Wakeup();
    let end: StatusError | "missed" | undefined;
    const endWith = (how: StatusError | "missed") => {
      end ??= how;
      changed.wake();
    };
    const call = this.#begin("/etcdserverpb.Watch/Watch", {
      onMessage: (source, from, to) => {
        if (end !== undefined || waiting.length >= maxWaiting) return endWith("missed");
        const response = WatchResponse.decode(source.subarray(from, to));
        if (response.compactRevision > 0) return endWith("missed");
        if (response.canceled)
          return endWith(unknownError(response.cancelReason || EtcdErrors.futureRevision.message));
        const header = headerOf(response);
        for (const { type, kv } of response.events) {
          if (kv) waiting.push({ header, kv, isDelete: type === Event_EventType.DELETE });
        }
        changed.wake();
      },
      onEnd: (_code, message) => endWith(unknownError(message)),
    });
    this.#whenCancelled(call, endWith);
    const requestUnion = { $case: "createRequest", value: { ...keys, startRevision } } as const;
    call.write(WatchRequest.encode(WatchRequest.fromPartial({ requestUnion })).finish(), false);
    try {
      while (waiting.length > 0 || end === undefined) {
        if (waiting.length > 0) yield* waiting.splice(0);
        else await changed.wait();
      }
      if (end !== "missed") throw end;
    } finally {
      call.cancel("the watch is no longer needed");
    }
  }

  #unary<Request, Response>(
    path: string,
    requestType: MessageType<Request>,
    responseType: MessageType<Response>,
    request: unknown,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      let response: Response | undefined;
      const call = this.#begin(path, {
        onMessage: (source, start, end) => {
          response = responseType.decode(source.subarray(start, end));
        },
        onEnd: (code, message) => {
          if (code === Status.OK && response !== undefined) resolve(response);
          else reject(unknownError(message));
        },
      });
      this.#whenCancelled(call, reject);
      call.write(requestType.encode(requestType.fromPartial(request)).finish(), true);
    });
  }

  #begin(path: string, listener: ConstructorParameters<typeof LocalCall>[2]): LocalCall {
    const options = { path, metadata: this.#metadata, session: this.#session };
    return new LocalCall(this.#server, options, listener);
  }

  #whenCancelled(call: LocalCall, reject: (error: StatusError) => void): void {
    const signal = this.#signal;
    if (signal === undefined || call.ended) return;
    const onAbort = () => {
      call.cancel("the outer call was cancelled");
      reject(cancelled());
    };
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    call.whenEnded = () => signal.removeEventListener("abort", onAbort);
  }
}

/** Returns the header of a response from this member, which is always present. */
export function headerOf(reply: { readonly header: ResponseHeader | undefined }): ResponseHeader {
  return reply.header as ResponseHeader;
}

/** Returns an UNKNOWN error, as etcd does for these services. Only `outOfService` keeps its code. */
export function unknownError(text: string): StatusError {
  return new StatusError(text === outOfService.message ? outOfService.code : Status.UNKNOWN, text);
}

function cancelled(): StatusError {
  return new StatusError(Status.CANCELLED, "context canceled");
}
