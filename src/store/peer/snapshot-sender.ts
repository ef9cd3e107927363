// Sends snapshots to one peer, one at a time. The request body is a MsgSnap followed by the
// database file, which is streamed in chunks so that memory use does not depend on its size. The
// outcome of each snapshot is reported exactly once. An invitation is the same request without the
// file, and lasts until the peer has pulled a database.

import type { ClientRequest, IncomingMessage } from "node:http";
import { Wakeup } from "../../base/async/wakeup.ts";
import { writeUint64 } from "../../base/bytes.ts";
import type { DiskFile } from "../../io/disk/disk.ts";
import type { Message } from "../raft/message.ts";
import { IdleTimer } from "./idle-timer.ts";
import { messageSize, writeMessage } from "./message-codec.ts";
import type { PeerContext } from "./peer-context.ts";
import type { PeerLink } from "./peer-link.ts";
import { formatId, identityHeaders, paths } from "./peer-protocol.ts";
import { isRemovalNotice, readReply } from "./peer-request.ts";
import type { PeerAddress } from "./peer-url.ts";
import type { SnapshotFile } from "./types.ts";

const chunkBytes = 128 << 10;
const progressIntervalMs = 5000;
const declined = Symbol("the peer has declined the invitation");

/** The reason for a failure, or undefined once the peer has accepted the snapshot. */
type Outcome = string | typeof declined | undefined;

export class SnapshotSender {
  readonly #link: PeerLink;
  #transfer: Promise<boolean> | undefined = undefined;
  #request: ClientRequest | undefined = undefined;
  #closed = false;

  constructor(link: PeerLink) {
    this.#link = link;
  }

  /**
   * Runs a transfer. If another one is in progress, the new one is reported as failed. Resolves to
   * false, without a report, if the peer declines an invitation.
   */
  async send(message: Message, file?: SnapshotFile): Promise<boolean> {
    if (this.#closed || this.#transfer !== undefined) {
      this.#link.context.reportSnapshotSent(this.#link.peerId, false);
      return true;
    }
    this.#transfer = this.#run(message, file).finally(() => {
      this.#transfer = undefined;
    });
    return this.#transfer;
  }

  /** Aborts any transfer in progress and resolves when its file is closed. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#request?.destroy(new Error("stopped"));
    await this.#transfer;
  }

  async #run(message: Message, file: SnapshotFile | undefined): Promise<boolean> {
    const { clock, log } = this.#link.context;
    const counters = this.#link.counters;
    const fields = {
      "remote-peer-id": formatId(this.#link.peerId),
      "snapshot-index": message.snapshot?.metadata.index,
      bytes: file?.sizeBytes,
    };
    const startMs = clock.now();
    log.info("sending database snapshot", fields);
    counters.snapshotSendsInFlight++;
    counters.snapshotSendDoneBytes = 0;
    const failure = await this.#attempt(message, file, fields).catch((error) => String(error));
    counters.snapshotSendsInFlight--;
    if (failure === declined) return false;
    if (failure === undefined) {
      this.#link.status.activate();
      counters.snapshotsSent.value++;
      counters.snapshotSendSeconds.observe((clock.now() - startMs) / 1000);
      log.info("sent database snapshot", { ...fields, "took-ms": clock.now() - startMs });
    } else {
      counters.snapshotSendFailures.value++;
      counters.sendFailures.value++;
      log.warn("failed to send database snapshot", { ...fields, error: failure });
      this.#link.status.deactivate("sendMsgSnap", "post", failure);
      this.#link.context.reportUnreachable(this.#link.peerId);
    }
    this.#link.context.reportSnapshotSent(this.#link.peerId, failure === undefined);
    return true;
  }

  async #attempt(
    message: Message,
    file: SnapshotFile | undefined,
    fields: Readonly<Record<string, unknown>>,
  ): Promise<Outcome> {
    const address = this.#link.picker.current;
    if (address === undefined) return "the peer has no valid URL";
    const source = file && (await this.#link.context.disk.open(file.path, "read"));
    try {
      if ((await source?.size()) !== file?.sizeBytes)
        return "the snapshot file does not have the expected size";
      if (this.#closed) return "stopped";
      const failure = await this.#post(address, message, file, source, fields);
      if (typeof failure === "string") this.#link.picker.failed(address);
      return failure;
    } finally {
      await source?.close();
    }
  }

  async #post(
    address: PeerAddress,
    message: Message,
    file: SnapshotFile | undefined,
    source: DiskFile | undefined,
    fields: Readonly<Record<string, unknown>>,
  ): Promise<Outcome> {
    const head = Buffer.allocUnsafe(8 + messageSize(message));
    writeUint64(head, 0, head.length - 8);
    writeMessage(head, 8, message);
    const filePath = file?.isArchive ? paths.archive : paths.snapshot;
    const exchange = new SnapshotExchange(
      this.#link.context,
      address,
      file ? filePath : paths.invitation,
      head.length + (file?.sizeBytes ?? 0),
    );
    this.#request = exchange.request;
    try {
      await exchange.write(head);
      let reportedMs = this.#link.context.clock.now();
      for (let at = 0; file && source && at < file.sizeBytes && exchange.isOpen; ) {
        const chunk = Buffer.allocUnsafeSlow(Math.min(chunkBytes, file.sizeBytes - at));
        const count = await source.read(chunk, at);
        if (count < chunk.length)
          throw new Error("the snapshot file was truncated during the transfer");
        await exchange.write(chunk);
        at += count;
        this.#link.counters.sentBytes.value += count;
        this.#link.counters.snapshotSendDoneBytes = at;
        if (this.#link.context.clock.now() - reportedMs < progressIntervalMs) continue;
        reportedMs = this.#link.context.clock.now();
        const percent = Math.floor((at / file.sizeBytes) * 100);
        this.#link.context.log.info("sending database snapshot: progress", {
          ...fields,
          done: at,
          percent,
        });
      }
      const { limits } = this.#link.context;
      const idleMs = file ? limits.snapshotReplyTimeoutMs : limits.snapshotIdleTimeoutMs;
      const { status, text } = await exchange.finish(idleMs);
      if (status === 404 && !file) return declined;
      if (status === 204) return undefined;
      if (isRemovalNotice(status, text)) this.#link.context.handler.onRemovedFromCluster();
      return `status ${status}: ${text.trim()}`;
    } catch (error) {
      exchange.request.destroy();
      return (error as Error).message;
    } finally {
      exchange.end();
      this.#request = undefined;
    }
  }
}

/** One POST with a streamed body. The peer may reply before it has read the whole body. */
class SnapshotExchange {
  readonly request: ClientRequest;
  readonly #context: PeerContext;
  readonly #reply: Promise<IncomingMessage>;
  #timer: IdleTimer;
  #isAnswered = false;
  #failure: Error | undefined = undefined;
  readonly #wakeup = new Wakeup();

  constructor(context: PeerContext, address: PeerAddress, path: string, bodyBytes: number) {
    this.#context = context;
    const request = context.dialer.open(address, {
      method: "POST",
      path,
      headers: {
        ...identityHeaders(context.identity),
        "Content-Type": "application/octet-stream",
        "Content-Length": String(bodyBytes),
      },
    });
    this.request = request;
    this.#timer = this.#startIdleTimer(context.limits.snapshotIdleTimeoutMs);
    this.#reply = new Promise((resolve, reject) => {
      request.once("response", (response) => {
        this.#isAnswered = true;
        resolve(response);
        this.#wakeup.wake();
      });
      request.on("error", (error) => {
        this.#failure = error;
        reject(error);
        this.#wakeup.wake();
      });
    });
    this.#reply.catch(() => undefined); // finish() observes the rejection.
    request.on("information", () => this.#timer.touch());
    request.on("drain", () => {
      this.#timer.touch();
      this.#wakeup.wake();
    });
  }

  /** False once the peer has replied or the request has failed. */
  get isOpen(): boolean {
    return !this.#isAnswered && this.#failure === undefined;
  }

  /** Writes a chunk. Resolves when the socket can take more data or the exchange has ended. */
  async write(chunk: Buffer): Promise<void> {
    if (!this.isOpen || this.request.write(chunk)) return this.#timer.touch();
    await this.#wakeup.wait();
  }

  /** Ends the body, unless the peer has already replied, and reads the reply. */
  async finish(idleMs: number): Promise<{ readonly status: number; readonly text: string }> {
    if (this.isOpen) {
      this.request.end();
      this.#timer.cancel();
      this.#timer = this.#startIdleTimer(idleMs);
    }
    const response = await this.#reply;
    this.#timer.touch();
    const text = await readReply(this.#context.clock, response);
    return { status: response.statusCode ?? 0, text };
  }

  end(): void {
    this.#timer.cancel();
    if (!this.request.writableEnded) this.request.destroy();
  }

  #startIdleTimer(idleMs: number): IdleTimer {
    return new IdleTimer(this.#context.clock, idleMs, () =>
      this.request.destroy(new Error(`the snapshot transfer made no progress for ${idleMs} ms`)),
    );
  }
}
