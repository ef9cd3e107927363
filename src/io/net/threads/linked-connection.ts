// One end of a connection between two threads. The main thread uses its end in place of a socket,
// and the I/O thread joins the other end to the real socket.
//
// Flow control. Each direction has a counter in shared memory of the bytes that were written but
// not yet delivered, so a writer learns of the reader's progress without a message. When the counter
// reaches `maxBacklogBytes`, the writer sends a `wait` frame and stops. The reader answers `ready`
// when it has delivered everything before that frame.

import { Duplex } from "node:stream";
import type { DetailedPeerCertificate } from "node:tls";
import type { Connection, ConnectionHandler } from "../network.ts";
import type { FrameReceiver, ThreadLink } from "./thread-link.ts";

/** The properties of a connection that both ends share. The I/O thread creates them. */
export interface ConnectionFacts
  extends Pick<Connection, "remoteAddress" | "localAddress" | "protocol" | "secure"> {
  readonly id: number;
  readonly certificate: DetailedPeerCertificate | undefined;
  /** The two backlog counters, in shared memory. */
  readonly backlogs: Int32Array;
}

type Link = Pick<ThreadLink<never, never>, "receivers" | "sendFrame">;

const Frame = { data: 0, wait: 1, ready: 2, end: 3, close: 4 } as const;
export const maxBacklogBytes = 512 * 1024;
/** After a graceful close, the remaining bytes are dropped if the reader takes longer than this. */
const maxDrainMs = 60_000;

const noHandler: ConnectionHandler = { onData() {}, onWritable() {}, onEnd() {}, onClose() {} };

export class LinkedConnection implements Connection, FrameReceiver {
  handler = noHandler;
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly protocol: string;
  readonly secure: boolean;
  readonly #facts: ConnectionFacts;
  readonly #link: Link;
  /** Index of the counter for the bytes that this end writes. */
  readonly #outbound: number;
  /** Bytes that arrived during a pause. They precede the pending `wait` and `end`. */
  #held: Buffer[] = [];
  #isWaitPending = false;
  #isEndPending = false;
  #isPaused = false;
  #isEnded = false;
  #isClosed = false;
  #drainTimer: NodeJS.Timeout | undefined;

  constructor(side: "main" | "io", facts: ConnectionFacts, link: Link) {
    this.remoteAddress = facts.remoteAddress;
    this.localAddress = facts.localAddress;
    this.protocol = facts.protocol;
    this.secure = facts.secure;
    this.#facts = facts;
    this.#link = link;
    this.#outbound = side === "main" ? 0 : 1;
    link.receivers.set(facts.id, this);
  }

  peerCertificate(): DetailedPeerCertificate | undefined {
    return this.#facts.certificate;
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isEnded || this.#isClosed || this.#drainTimer !== undefined) return true;
    const backlog = Atomics.add(this.#facts.backlogs, this.#outbound, bytes.length) + bytes.length;
    this.#send(Frame.data, bytes);
    if (backlog < maxBacklogBytes) return true;
    this.#send(Frame.wait);
    return false;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    process.nextTick(() => this.#deliverPending());
  }

  end(): void {
    if (!this.#isEnded && !this.#isClosed) this.#send(Frame.end);
    this.#isEnded = true;
  }

  destroy(error?: Error): void {
    if (this.#isClosed) return;
    const { message, code } = (error ?? {}) as NodeJS.ErrnoException;
    this.#send(Frame.close, error && Buffer.from(JSON.stringify({ message, code })));
    this.#close(error);
  }

  handOver(seen: Buffer): Duplex {
    return streamOver(this, seen);
  }

  onFrame(type: number, payload: Buffer): void {
    if (type === Frame.ready) return this.handler.onWritable();
    if (type === Frame.close) return this.#onPeerClosed(payload);
    if (type === Frame.data && !this.#isPaused && this.#held.length === 0)
      return this.#deliver(payload);
    // Copy the bytes, so that a stalled connection does not retain the packets of other connections.
    if (type === Frame.data) this.#held.push(Buffer.from(payload));
    else if (type === Frame.wait) this.#isWaitPending = true;
    else this.#isEndPending = true;
    this.#deliverPending();
  }

  #send(type: number, payload?: Uint8Array): void {
    this.#link.sendFrame(this.#facts.id, type, payload);
  }

  #deliver(bytes: Buffer): void {
    Atomics.sub(this.#facts.backlogs, 1 - this.#outbound, bytes.length);
    this.handler.onData(bytes);
  }

  #deliverPending(): void {
    if (this.#isPaused || this.#isClosed) return;
    const held = this.#held;
    if (held.length > 0) {
      this.#held = [];
      this.#deliver(held.length === 1 ? (held[0] as Buffer) : Buffer.concat(held));
      if (this.#isPaused || this.#isClosed) return;
    }
    if (this.#isWaitPending) this.#send(Frame.ready);
    const isEnd = this.#isEndPending;
    this.#isWaitPending = this.#isEndPending = false;
    if (isEnd) this.handler.onEnd();
    if (this.#drainTimer !== undefined) this.#close(undefined);
  }

  /**
   * A socket still sends its buffered bytes after `end` and `destroy`, and writers rely on that. If
   * an `end` is pending, this end therefore stays open until it has been delivered.
   */
  #onPeerClosed(payload: Buffer): void {
    if (payload.length > 0) this.#close(Object.assign(new Error(), JSON.parse(String(payload))));
    else if (!this.#isEndPending) this.#close(undefined);
    else this.#drainTimer = setTimeout(() => this.#close(undefined), maxDrainMs).unref();
  }

  #close(error: Error | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#held = [];
    clearTimeout(this.#drainTimer);
    this.#link.receivers.delete(this.#facts.id);
    process.nextTick(() => this.handler.onClose(error));
  }
}

/** Returns a stream with the members of a socket that an HTTP server reads. */
function streamOver(connection: LinkedConnection, seen: Buffer): Duplex {
  let onWritten: (() => void) | undefined;
  const stream = new Duplex({
    read: () => connection.resume(),
    write: (chunk: Buffer, _encoding, done) => {
      if (connection.write(chunk)) done();
      else onWritten = done;
    },
    final: (done) => {
      connection.end();
      done();
    },
    destroy: (error, done) => {
      connection.destroy(error ?? undefined);
      done(error);
    },
  });
  connection.handler = {
    onData: (chunk) => stream.push(chunk) || connection.pause(),
    onWritable: () => onWritten?.(),
    onEnd: () => stream.push(null),
    onClose: () => stream.destroy(),
  };
  stream.pause();
  if (seen.length > 0) stream.push(seen);
  const [, remoteAddress, port] = /^\[?(.*?)\]?:(\d+)$/.exec(connection.remoteAddress) ?? [];
  return Object.assign(stream, {
    remoteAddress,
    remotePort: port === undefined ? undefined : Number(port),
    encrypted: connection.secure,
    getPeerCertificate: () => connection.peerCertificate() ?? {},
    destroySoon: () => stream.end(() => stream.destroy()),
  });
}
