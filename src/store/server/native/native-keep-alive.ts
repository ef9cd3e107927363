// Keeps leases alive for one connection: one stream of the lease service, whose answers come in the order of the requests.

import type { NativeCall } from "../../../rpc/native/native-call.ts";
import type { LocalCall, LocalCallListener } from "../../api/gateway/local-call.ts";

/** Begins a stream as the connection's client. */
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
      // A refusal ends it within the constructor, and answers the call.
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

  /** The connection is another user's now. */
  onLogin(): void {
    if (this.#waiting.length === 0) this.close();
  }

  close(): void {
    this.#stream?.cancel("the connection is gone");
  }
}
