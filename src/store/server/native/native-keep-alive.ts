// Renews leases for one native connection over a single LeaseKeepAlive stream, whose responses
// arrive in request order.

import type { NativeCall } from "../../../rpc/native/native-call.ts";
import type { LocalCall, LocalCallListener } from "../../api/gateway/local-call.ts";

/** Starts a local gRPC stream with the connection's credentials. */
export type BeginStream = (path: string, listener: LocalCallListener) => LocalCall;

export class NativeKeepAlive {
  readonly #begin: BeginStream;
  #stream: LocalCall | undefined;
  #waiting: NativeCall[] = [];

  constructor(begin: BeginStream) {
    this.#begin = begin;
  }

  renew(call: NativeCall): void {
    this.#waiting.push(call);
    if (this.#stream === undefined || this.#stream.ended) {
      // If the stream is rejected, onEnd runs before this returns and fails the call.
      const stream = this.#begin("/etcdserverpb.Lease/LeaseKeepAlive", {
        onMessage: (source, start, end) => this.#waiting.shift()?.reply(source, start, end),
        onEnd: (code, text) => {
          const waiting = this.#waiting;
          this.#waiting = [];
          for (const one of waiting) one.fail(code, text);
        },
      });
      this.#stream = stream;
    }
    this.#stream.write(call.source.subarray(call.start, call.end), false);
  }

  /** Closes an idle stream after a login, so that the next one uses the new credentials. */
  onLogin(): void {
    if (this.#waiting.length === 0) this.close();
  }

  close(): void {
    this.#stream?.cancel("the connection was closed");
  }
}
