// The connections to one other member: two streams in each direction, a POST pipeline for when the
// streams are down, snapshot transfers and probes. Each peer has its own bounded queues, so a slow
// peer does not affect the others.

import type { ServerResponse } from "node:http";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import { type Message, MessageType } from "../raft/message.ts";
import type { PeerContext } from "./peer-context.ts";
import { linkTo, type PeerLink } from "./peer-link.ts";
import {
  archiveHeader,
  formatId,
  forwardHeader,
  healthHeader,
  pollHeader,
  screenHeader,
} from "./peer-protocol.ts";
import { Pipeline } from "./pipeline.ts";
import { Prober } from "./prober.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import type { StreamKind } from "./stream/stream-encoder.ts";
import { StreamReader } from "./stream/stream-reader.ts";
import { StreamWriter } from "./stream/stream-writer.ts";
import type { PeerHealth, SnapshotFile } from "./types.ts";

const dropLogIntervalMs = 1000;

export class Peer {
  /**
   * Whether the peer advertised support for this member's archive format in its last stream
   * request.
   */
  takesArchives = false;
  #supportsPolls = false;
  #supportsForwards = false;
  #screensWrites = false;
  #supportsReports = false;
  readonly id: bigint;
  readonly #link: PeerLink;
  readonly #writers: Readonly<Record<StreamKind, StreamWriter>>;
  readonly #readers: readonly StreamReader[];
  readonly #pipeline: Pipeline;
  readonly #prober: Prober;
  readonly #snapshots: SnapshotSender;
  /** The messages that `stage` has collected for the next `flush`. */
  #appends: Message[] = [];
  #others: Message[] = [];
  readonly #dropLog: RateLimitedLogger;

  constructor(context: PeerContext, id: bigint, urls: readonly string[]) {
    this.id = id;
    const link = linkTo(context, id, urls);
    this.#link = link;
    this.#dropLog = new RateLimitedLogger({ periodMs: dropLogIntervalMs }, context.clock);
    this.#writers = {
      message: new StreamWriter(link, "message"),
      msgapp: new StreamWriter(link, "msgapp"),
    };
    const first = new StreamReader(link, "msgapp");
    this.#readers = [first, new StreamReader(link, "message", first)];
    this.#pipeline = new Pipeline(link);
    this.#prober = new Prober(link);
    this.#snapshots = new SnapshotSender(link);
  }

  get answersPolls(): boolean {
    return this.#supportsPolls && this.#writers.message.isConnected;
  }

  get takesForwards(): boolean | undefined {
    return this.#writers.message.isConnected ? this.#supportsForwards : undefined;
  }

  get screensWrites(): boolean {
    return this.#screensWrites;
  }

  get reportsHealth(): boolean | undefined {
    return this.#writers.message.isConnected ? this.#supportsReports : undefined;
  }

  start(): void {
    for (const reader of this.#readers) reader.dial();
  }

  /**
   * Queues a message for the next `flush`. Returns true if it is the first one since the last
   * flush.
   */
  stage(message: Message): boolean {
    const isFirst = this.#appends.length === 0 && this.#others.length === 0;
    if (message.type === MessageType.app && this.#writers.msgapp.isConnected) {
      this.#appends.push(message);
    } else {
      this.#others.push(message);
    }
    return isFirst;
  }

  /** Sends the staged messages. */
  flush(): void {
    const appends = this.#appends;
    const others = this.#others;
    let dropped = 0;
    if (appends.length > 0) {
      this.#appends = [];
      dropped += this.#writers.msgapp.send(appends);
    }
    if (others.length > 0) {
      this.#others = [];
      if (this.#writers.message.isConnected) dropped += this.#writers.message.send(others);
      else for (const message of others) dropped += this.#pipeline.send(message) ? 0 : 1;
    }
    if (dropped > 0) this.#onDropped(dropped);
  }

  sendSnapshot(message: Message, file?: SnapshotFile): Promise<boolean> {
    return this.#snapshots.send(message, file);
  }

  /**
   * Attaches a stream that the peer has opened. This shows that the peer is up, so our readers dial
   * it without waiting for their backoff.
   */
  attach(kind: StreamKind, response: ServerResponse): void {
    this.takesArchives = response.req.headers[archiveHeader.name] === archiveHeader.value;
    this.#supportsPolls = response.req.headers[pollHeader.name] === pollHeader.value;
    this.#supportsForwards = response.req.headers[forwardHeader.name] === forwardHeader.value;
    this.#screensWrites = response.req.headers[screenHeader.name] === screenHeader.value;
    this.#supportsReports = response.req.headers[healthHeader.name] === healthHeader.value;
    this.#writers[kind].attach(response);
    for (const reader of this.#readers) reader.dial();
  }

  /** Sets the addresses for new connections. Returns false if they are unchanged. */
  update(urls: readonly string[]): boolean {
    if (!this.#link.picker.update(urls)) return false;
    for (const reader of this.#readers) reader.redial();
    return true;
  }

  tick(nowMs: number): void {
    this.#writers.message.tick(nowMs);
    this.#writers.msgapp.tick(nowMs);
    for (const reader of this.#readers) reader.tick(nowMs);
    this.#prober.tick(nowMs);
  }

  /**
   * Restarts the idle timeouts of the outgoing streams, because the peer has shown that it is
   * alive. Node reports queued writes only when all of them are done, which on a slow link can
   * exceed the idle timeout. If a stream really is dead, a live peer detects that and redials.
   */
  onMessagesReceived(): void {
    const nowMs = this.#link.context.clock.now();
    this.#writers.message.resetIdleTimeout(nowMs);
    this.#writers.msgapp.resetIdleTimeout(nowMs);
  }

  /** Restarts the idle timeouts of all streams after this process has stalled. */
  resetIdleTimeouts(nowMs: number): void {
    this.#writers.message.resetIdleTimeout(nowMs);
    this.#writers.msgapp.resetIdleTimeout(nowMs);
    for (const reader of this.#readers) reader.resetIdleTimeout(nowMs);
  }

  /** The number of connected streams, out of four (two in each direction). */
  get streams(): number {
    const all = [this.#writers.message, this.#writers.msgapp, ...this.#readers];
    return all.filter((one) => one.isConnected).length;
  }

  /** True if this member has connected to the peer, but the peer has not connected to this member. */
  get isOutboundOnly(): boolean {
    return this.#readers.some((one) => one.isConnected) && !this.#writers.message.isConnected;
  }

  health(): PeerHealth {
    return {
      id: this.id,
      activeSinceMs: this.#link.status.activeSinceMs,
      roundTripMs: this.#prober.roundTripMs,
      clockDriftMs: this.#prober.clockDriftMs,
    };
  }

  async close(): Promise<void> {
    this.#writers.message.close();
    this.#writers.msgapp.close();
    for (const reader of this.#readers) reader.close();
    this.#pipeline.close();
    this.#prober.close();
    this.#link.status.close();
    await this.#snapshots.close();
  }

  #onDropped(count: number): void {
    this.#link.counters.sendFailures.value += count;
    this.#link.context.reportUnreachable(this.id);
    this.#dropLog.log(() =>
      this.#link.context.log.warn("dropped internal Raft message since sending buffer is full", {
        "remote-peer-id": formatId(this.id),
        messages: count,
        "remote-peer-active": this.#link.status.activeSinceMs !== undefined,
      }),
    );
  }
}
