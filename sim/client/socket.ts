// One end of a simulated TCP connection. Bytes arrive in order after a random delay. Like a kernel,
// it still delivers the bytes that its process wrote before closing, however late that is.

import type { Random } from "../../src/base/random.ts";
import { type Connection, noopHandler } from "../../src/io/net/network.ts";
import type { EventQueue } from "../world/event-queue.ts";
import type { ProcessLife } from "../world/process-life.ts";

export interface Path {
  readonly delayMs: number;
  readonly bytesPerMs: number;
}

export const fastPath: Path = { delayMs: 0, bytesPerMs: Number.POSITIVE_INFINITY };
/** A narrow path delivers its bytes in pieces that take this long. */
const pieceMs = 20;

export class Socket implements Connection {
  handler = noopHandler;
  remoteAddress = "unix:";
  readonly localAddress = "unix:";
  readonly protocol = "";
  readonly secure = false;
  readonly life: ProcessLife;
  isClosed = false;
  /** Nothing that this end writes arrives before this time. */
  stalledUntilMs = 0;
  /** The one-way delay and the rate of the bytes that this end writes. */
  path: Path = fastPath;
  readonly #queue: EventQueue;
  readonly #random: Random;
  #peer: Socket = this;
  #lastArrivalMs = 0;

  constructor(life: ProcessLife, queue: EventQueue, random: Random) {
    this.life = life;
    this.#queue = queue;
    this.#random = random;
  }

  /** Creates the other end, in the process `life`, which knows this end by `address`. */
  connect(life: ProcessLife, address = "unix:"): Socket {
    this.#peer = new Socket(life, this.#queue, this.#random);
    this.#peer.#peer = this;
    this.#peer.remoteAddress = address;
    return this.#peer;
  }

  write(bytes: Uint8Array): boolean {
    if (this.isClosed) return true;
    const copy = Buffer.from(bytes);
    // A write may be split into segments, so that a failure can cut a pipeline in two.
    const cut = this.#random.chance(0.2) ? this.#random.below(copy.length + 1) : 0;
    const pieceBytes = pieceMs * this.path.bytesPerMs;
    for (const segment of [copy.subarray(0, cut), copy.subarray(cut)]) {
      for (let at = 0; at < segment.length; at += pieceBytes) {
        const piece = segment.subarray(at, at + pieceBytes);
        this.#send(() => this.#peer.handler.onData(piece), piece.length);
      }
    }
    return true;
  }

  end(): void {
    this.destroy();
  }

  destroy(error?: Error): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#send(() => this.#peer.destroy(new Error("read ECONNRESET")));
    setImmediate(() => this.life.deliver(() => this.handler.onClose(error)));
  }

  /** Writes never block, so no session has a reason to stop reading. */
  pause(): void {}
  resume(): void {}

  peerCertificate(): undefined {
    return undefined;
  }

  handOver(): never {
    throw new Error("a simulated socket carries only HTTP/2");
  }

  #send(arrive: () => void, bytes = 0): void {
    const { nowMs } = this.#queue;
    const earliestMs = Math.max(nowMs, this.stalledUntilMs) + 0.1 + this.#random.float();
    const { delayMs, bytesPerMs } = this.path;
    this.#lastArrivalMs =
      Math.max(earliestMs + delayMs, this.#lastArrivalMs + 0.001) + bytes / bytesPerMs;
    this.#queue.schedule(this.#lastArrivalMs - nowMs, () =>
      this.#peer.life.deliver(() => this.#peer.isClosed || arrive()),
    );
  }
}
