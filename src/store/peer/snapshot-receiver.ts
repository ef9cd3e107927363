// Receives a snapshot, which is a MsgSnap followed by a database file in one request body. The file
// is streamed to a temporary path and renamed once it is complete and durable. If the transfer
// fails, the temporary file is removed. An invitation has no file, and the member pulls a database.

import type { IncomingMessage } from "node:http";
import { dirname } from "node:path";
import { readUint32 } from "../../base/bytes.ts";
import type { DiskFile } from "../../io/disk/disk.ts";
import { type Message, MessageType } from "../raft/message.ts";
import { IdleTimer } from "./idle-timer.ts";
import { MessageReader } from "./message-codec.ts";
import type { PeerContext } from "./peer-context.ts";
import { formatId } from "./peer-protocol.ts";

/** Maximum size of the MsgSnap. The file has a separate limit. */
const maxSnapshotMessageBytes = 64 << 20;
/** The file is synced after this many bytes, which keeps the final sync short. */
const syncEveryBytes = 64 << 20;
const progressIntervalMs = 5000;

/** The HTTP status and body with which to answer a snapshot request. */
export interface SnapshotReply {
  readonly status: number;
  readonly text: string;
}

export class SnapshotReceiver {
  readonly #context: PeerContext;
  #inFlight = 0;

  constructor(context: PeerContext) {
    this.#context = context;
  }

  /** Receives a snapshot and passes it to the member. Never rejects. */
  async receive(request: IncomingMessage, isInvitation: boolean): Promise<SnapshotReply> {
    if (this.#inFlight >= this.#context.limits.maxSnapshotReceives) {
      return { status: 503, text: "too many concurrent snapshot transfers" };
    }
    this.#inFlight++;
    const body = new BodyReader(this.#context, request);
    try {
      return await this.#receive(body, isInvitation);
    } catch (error) {
      const text = `failed to decode raft message (${(error as Error).message})`;
      return { status: 400, text };
    } finally {
      this.#inFlight--;
      await body.end();
    }
  }

  async #receive(body: BodyReader, isInvitation: boolean): Promise<SnapshotReply> {
    const head = await body.read(8);
    const length = readUint32(head, 0) * 2 ** 32 + readUint32(head, 4);
    if (length > maxSnapshotMessageBytes) {
      return {
        status: 400,
        text: "failed to decode raft message (rafthttp: error limit exceeded)",
      };
    }
    const bytes = await body.read(length);
    const message = new MessageReader().message(bytes, 0, length);
    const rejection = this.#validate(message);
    if (rejection !== undefined) return rejection;
    const { handler, log, clock, metrics } = this.#context;
    const index = message.snapshot?.metadata.index ?? 0;
    const path = isInvitation ? undefined : handler.snapshotPath(index, message.term);
    if (path === undefined && !isInvitation)
      return { status: 503, text: "the member cannot accept a snapshot now" };
    const from = { "remote-snapshot-sender-id": formatId(message.from), "snapshot-index": index };
    const counters = metrics.of(message.from);
    const startMs = clock.now();
    log.info("receiving database snapshot", from);
    counters.snapshotReceivesInFlight++;
    counters.snapshotReceiveDoneBytes = 0;
    let reportedMs = startMs;
    let lastByteMs = startMs;
    let sizeBytes = 0;
    const onProgress = (bytes: number): void => {
      counters.receivedBytes.value += bytes;
      counters.snapshotReceiveDoneBytes = sizeBytes += bytes;
      lastByteMs = clock.now();
      if (lastByteMs - reportedMs < progressIntervalMs) return;
      reportedMs = lastByteMs;
      log.info("receiving database snapshot: progress", { done: sizeBytes });
    };
    try {
      if (path !== undefined) await this.#save(body, path, onProgress);
      else if (!(await handler.onInvitation?.(message, onProgress)))
        return { status: 404, text: "the member cannot pull a database" };
      const tookMs = clock.now() - startMs;
      metrics.snapshotSyncSeconds.observe((clock.now() - lastByteMs) / 1000);
      metrics.snapshotSaveSeconds.observe(tookMs / 1000);
      log.info("received and saved database snapshot", {
        ...from,
        "incoming-snapshot-size-bytes": sizeBytes,
        "took-ms": tookMs,
      });
      if (path !== undefined) await handler.onSnapshot(message, path, sizeBytes);
      counters.snapshotsReceived.value++;
      counters.snapshotReceiveSeconds.observe((clock.now() - startMs) / 1000);
      return { status: 204, text: "" };
    } catch (error) {
      counters.snapshotReceiveFailures.value++;
      log.warn("failed to save incoming database snapshot", { ...from, error });
      handler.onSnapshotFailed?.(error);
      return { status: 500, text: `failed to save KV snapshot (${(error as Error).message})` };
    } finally {
      counters.snapshotReceivesInFlight--;
    }
  }

  #validate(message: Message): SnapshotReply | undefined {
    const { handler, identity } = this.#context;
    if (message.type !== MessageType.snap || message.snapshot === undefined) {
      return { status: 400, text: "wrong raft message type" };
    }
    if (handler.isRemoved(message.from)) {
      return { status: 403, text: "cannot process message from removed member" };
    }
    if (message.to !== identity.memberId) return { status: 412, text: "to field mismatch" };
    return undefined;
  }

  /** Streams the rest of the body to `path`. Resolves once the file is durable. */
  async #save(body: BodyReader, path: string, onProgress: (bytes: number) => void): Promise<void> {
    const { disk, random } = this.#context;
    const temporaryPath = `${path}.${random.uint32().toString(16)}.part`;
    await disk.makeFolder(dirname(path));
    const file = await disk.open(temporaryPath, "create-exclusive");
    try {
      try {
        await this.#copy(body, file, onProgress);
        await file.datasync();
      } finally {
        await file.close();
      }
      await disk.rename(temporaryPath, path);
      await disk.syncFolder(dirname(path));
    } catch (error) {
      await disk.remove(temporaryPath).catch(() => undefined);
      throw error;
    }
  }

  async #copy(
    body: BodyReader,
    file: DiskFile,
    onProgress: (bytes: number) => void,
  ): Promise<void> {
    const { limits } = this.#context;
    let at = 0;
    let syncedAt = 0;
    for (;;) {
      const chunk = await body.next();
      if (chunk === undefined) return;
      if (at + chunk.length > limits.maxSnapshotBytes)
        throw new Error(`the snapshot exceeds the limit of ${limits.maxSnapshotBytes} bytes`);
      await file.write(chunk, 0, chunk.length, at);
      at += chunk.length;
      onProgress(chunk.length);
      if (at - syncedAt >= syncEveryBytes) {
        await file.datasync();
        syncedAt = at;
      }
    }
  }
}

/** Reads a request body in chunks, with an idle timeout. A truncated body is an error. */
class BodyReader {
  readonly #request: IncomingMessage;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #context: PeerContext;
  #leftover: Buffer = Buffer.alloc(0);

  constructor(context: PeerContext, request: IncomingMessage) {
    this.#context = context;
    this.#request = request;
    this.#chunks = request.iterator({ destroyOnReturn: false })[Symbol.asyncIterator]();
  }

  /** Reads exactly `count` bytes. Memory is allocated only for bytes that have arrived. */
  async read(count: number): Promise<Buffer> {
    const parts: Buffer[] = [];
    let missing = count;
    while (missing > 0) {
      const chunk = await this.next();
      if (chunk === undefined) throw new Error("unexpected EOF");
      parts.push(chunk.subarray(0, missing));
      if (chunk.length > missing) this.#leftover = chunk.subarray(missing);
      missing -= Math.min(missing, chunk.length);
    }
    return Buffer.concat(parts);
  }

  /** Returns the next chunk, or undefined at the end of the body. */
  async next(): Promise<Buffer | undefined> {
    if (this.#leftover.length > 0) {
      const leftover = this.#leftover;
      this.#leftover = Buffer.alloc(0);
      return leftover;
    }
    const { clock, limits } = this.#context;
    const idleMs = limits.snapshotIdleTimeoutMs;
    const timer = new IdleTimer(clock, idleMs, () =>
      this.#request.destroy(new Error(`no data received for ${idleMs} ms`)),
    );
    try {
      const { done, value } = await this.#chunks.next();
      if (!done) return value;
      if (!this.#request.complete) throw new Error("unexpected EOF");
      return undefined;
    } finally {
      timer.cancel();
    }
  }

  /**
   * Discards the rest of the body. Closing the connection instead would keep the sender from
   * reading the error reply.
   */
  async end(): Promise<void> {
    await this.#chunks.return?.();
    this.#request.resume();
  }
}
