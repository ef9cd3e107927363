// The socket from an HTTP proxy to a server. A server that rejects an upload often closes without
// reading it, and Node discards the unread response when the next write fails. This socket therefore
// ignores write errors, and detects a broken connection by reading.

import { Socket } from "node:net";

export class UpstreamSocket extends Socket {
  override _write(chunk: unknown, encoding: BufferEncoding, done: () => void): void {
    super._write(chunk, encoding, () => done());
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: () => void): void {
    super._writev?.(chunks, () => done());
  }
}
