// Renews leases for one native connection over a single LeaseKeepAlive stream, whose responses
// arrive in request order for each lease.

import { FieldReader } from "../../../base/encoding/varint.ts";
import type { LocalCallListener } from "../../../rpc/grpc/local-connection.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import type { LocalCall } from "../../api/gateway/local-call.ts";
import { readLeaseId } from "../../api/lease/keep-alive-stream.ts";

/** Starts a local gRPC stream with the connection's credentials. */
export type BeginStream = (path: string, listener: LocalCallListener) => LocalCall;

const requestIdField = 1;
const responseIdField = 2;

export class NativeKeepAlive {
  readonly #begin: BeginStream;
  #stream: LocalCall | undefined;
  readonly #waiting = new Map<bigint, NativeCall[]>();

  constructor(begin: BeginStream) {
    this.#begin = begin;
  }

  renew(call: NativeCall): void {
    const id = requestedId(call);
    const calls = this.#waiting.get(id);
    if (calls) calls.push(call);
    else this.#waiting.set(id, [call]);
    if (this.#stream === undefined || this.#stream.ended) {
      // If the stream is rejected, onEnd runs before this returns and fails the call.
      const stream = this.#begin("/etcdserverpb.Lease/LeaseKeepAlive", {
        onMessage: (source, start, end) => this.#reply(source, start, end),
        onEnd: (code, text) => {
          const waiting = [...this.#waiting.values()].flat();
          this.#waiting.clear();
          for (const one of waiting) one.fail(code, text);
        },
      });
      this.#stream = stream;
    }
    this.#stream.write(call.source.subarray(call.start, call.end), false);
  }

  /** Closes an idle stream after a login, so that the next one uses the new credentials. */
  onLogin(): void {
    if (this.#waiting.size === 0) this.close();
  }

  close(): void {
    this.#stream?.cancel("the connection was closed");
  }

  #reply(source: Buffer, start: number, end: number): void {
    const id = readLeaseId(new FieldReader(source, start, end), responseIdField);
    const calls = this.#waiting.get(id);
    if (calls?.length === 1) this.#waiting.delete(id);
    calls?.shift()?.reply(source, start, end);
  }
}

function requestedId({ source, start, end }: NativeCall): bigint {
  try {
    return readLeaseId(new FieldReader(source, start, end), requestIdField);
  } catch {
    // The stream rejects the malformed request, which fails the call.
    return 0n;
  }
}
