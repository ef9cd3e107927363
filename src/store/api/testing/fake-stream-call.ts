// A fake streaming call that records the messages that a handler sends. A test can stall it to
// simulate a client that does not read.

import { Status } from "../../../base/status.ts";
import { Metadata } from "../../../rpc/grpc/metadata.ts";
import type { RawStreamCall } from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo, Peer } from "../../../rpc/grpc/types.ts";

export class FakeStreamCall implements RawStreamCall {
  readonly headers: readonly string[] = [];
  readonly method: MethodInfo = { path: "/a/b", service: "a", name: "b", kind: "bidi" };
  readonly metadata = new Metadata();
  readonly deadlineMs = Number.POSITIVE_INFINITY;
  readonly peer: Peer = { address: "test", secure: false, certificate: undefined };
  cancelled = false;
  readonly messageCompressed = false;
  responseEncoding = "identity" as const;
  compress = true;
  /** Every message sent so far. */
  readonly messages: Buffer[] = [];
  writes = 0;
  /** While this is true, writes accumulate in `bufferedBytes`. */
  stalled = false;
  #unfinished = Buffer.alloc(0);
  #begun = 0;
  isPaused = false;
  bufferedBytes = 0;
  status: { readonly code: number; readonly message: string } | undefined;

  sendHeaders(): void {}
  setTrailers(): void {}

  write(source: Uint8Array, start: number, end: number): boolean {
    this.messages.push(Buffer.from(source.subarray(start, end)));
    return this.#count(end - start);
  }

  writeParts(parts: readonly Uint8Array[]): boolean {
    this.messages.push(Buffer.concat(parts));
    return this.#count(this.messages[this.messages.length - 1]?.length ?? 0);
  }

  writeFramed(source: Uint8Array, start: number, end: number, messages: number): boolean {
    let bytes = Buffer.concat([this.#unfinished, source.subarray(start, end)]);
    for (this.#begun += messages; this.#begun > 0; this.#begun--) {
      if (bytes[0] !== 0) throw new Error("a message has no gRPC frame prefix");
      const size = 5 + bytes.readUInt32BE(1);
      if (size > bytes.length) break;
      this.messages.push(bytes.subarray(5, size));
      bytes = bytes.subarray(size);
    }
    if (this.#begun === 0 && bytes.length > 0)
      throw new Error("unexpected bytes after the last message");
    this.#unfinished = bytes;
    return this.#count(end - start);
  }

  abort(message: string): void {
    this.status = { code: Status.INTERNAL, message };
  }

  end(code: number, message: string): void {
    this.status = { code, message };
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  #count(bytes: number): boolean {
    this.writes++;
    if (this.stalled) this.bufferedBytes += bytes;
    return this.bufferedBytes <= 64 * 1024;
  }
}

/** Waits for a few turns of the event loop, so that queued work can run. */
export async function settle(turns = 3): Promise<void> {
  for (let i = 0; i < turns; i++) await new Promise((resolve) => setImmediate(resolve));
}
