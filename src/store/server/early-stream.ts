// Holds a gRPC call that has reached a starting member. Clients that do not wait for SETTINGS, such as
// Rust's, send their calls at once. With etcd, those calls wait in the socket until the member serves.

import type { Http2Stream, StreamReceiver } from "../../rpc/http2/types.ts";

/** A call that sends more than this stops waiting. */
export const maxEarlyBytes = 64 * 1024;

export class EarlyStream implements StreamReceiver {
  readonly #stream: Http2Stream;
  readonly #givenUp = new AbortController();
  #body: Buffer | undefined;
  #bytes = 0;
  #hasEnded = false;

  constructor(stream: Http2Stream) {
    this.#stream = stream;
  }

  /** Aborts if the call can no longer be served, because it was reset or is too large. */
  get signal(): AbortSignal {
    return this.#givenUp.signal;
  }

  /** Passes the stream and its data so far to `receiver`. */
  handOver(receiver: StreamReceiver): void {
    this.#stream.receiver = receiver;
    if (this.#body) receiver.onData(this.#body, 0, this.#bytes, this.#hasEnded);
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#bytes + end - start > maxEarlyBytes) return this.#givenUp.abort();
    this.#body ??= Buffer.allocUnsafe(maxEarlyBytes);
    this.#bytes += source.copy(this.#body, this.#bytes, start, end);
    this.#hasEnded = endStream;
  }

  onTrailers(): void {
    this.onData(Buffer.alloc(0), 0, 0, true);
  }

  onReset(): void {
    this.#givenUp.abort();
  }

  onWritable(): void {}
}
