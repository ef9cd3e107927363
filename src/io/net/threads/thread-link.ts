// One end of the channel between the main thread and an I/O thread. It multiplexes the frames of
// many connections, and control messages, over one MessagePort.
//
// Posting a message costs about as much as writing to a socket. Frames are therefore collected into
// a packet, which is posted once per batch of work. Frames and messages arrive in the order in which
// they were sent. The link itself has no limit, because each connection bounds its own backlog.

import { emptyBytes, readUint32, writeUint32 } from "../../../base/bytes.ts";

/** Receives the frames of one connection. `payload` is a view of a packet that is never reused. */
export interface FrameReceiver {
  onFrame(type: number, payload: Buffer): void;
}

/** The part of MessagePort and Worker that a link uses. */
export interface LinkPort {
  postMessage(message: unknown, transfer?: ArrayBuffer[]): void;
  on(event: "message", listener: (message: unknown) => void): unknown;
}

export interface ThreadLinkDependencies<Incoming> {
  readonly port: LinkPort;
  /** Runs `flush` when the current batch of work is over. */
  readonly defer: (flush: () => void) => void;
  readonly onMessage: (message: Incoming) => void;
}

/** A frame starts with the connection's id (4 bytes), its type (1) and the payload's length (4). */
const headerBytes = 9;
const maxPacketBytes = 256 * 1024;

export class ThreadLink<Outgoing, Incoming> {
  readonly receivers = new Map<number, FrameReceiver>();
  readonly #dependencies: ThreadLinkDependencies<Incoming>;
  readonly #packet = Buffer.allocUnsafeSlow(maxPacketBytes);
  #packetBytes = 0;
  #isFlushDeferred = false;
  #inbox: unknown[] = [];

  constructor(dependencies: ThreadLinkDependencies<Incoming>) {
    this.#dependencies = dependencies;
    // Node delivers up to a thousand messages in a row. Handling them at once would let a busy
    // client keep the event loop from reaching its timers.
    dependencies.port.on("message", (message) => {
      if (this.#inbox.push(message) === 1) setImmediate(() => this.#handleInbox());
    });
  }

  send(message: Outgoing): void {
    this.#flush();
    this.#dependencies.port.postMessage(message);
  }

  /** Copies `payload` into the next packet. A payload that exceeds a packet arrives as several frames. */
  sendFrame(id: number, type: number, payload: Uint8Array = emptyBytes): void {
    const maxPayloadBytes = maxPacketBytes - headerBytes;
    let rest = payload;
    for (; rest.length > maxPayloadBytes; rest = rest.subarray(maxPayloadBytes)) {
      this.#append(id, type, rest.subarray(0, maxPayloadBytes));
    }
    this.#append(id, type, rest);
    if (this.#isFlushDeferred) return;
    this.#isFlushDeferred = true;
    this.#dependencies.defer(this.#flushDeferred);
  }

  #append(id: number, type: number, payload: Uint8Array): void {
    if (this.#packetBytes + headerBytes + payload.length > maxPacketBytes) this.#flush();
    const packet = this.#packet;
    const typeAt = writeUint32(packet, this.#packetBytes, id);
    packet[typeAt] = type;
    packet.set(payload, writeUint32(packet, typeAt + 1, payload.length));
    this.#packetBytes += headerBytes + payload.length;
  }

  readonly #flushDeferred = (): void => {
    this.#isFlushDeferred = false;
    this.#flush();
  };

  #flush(): void {
    if (this.#packetBytes === 0) return;
    const copy = Buffer.allocUnsafeSlow(this.#packetBytes);
    this.#packet.copy(copy);
    this.#packetBytes = 0;
    const memory = copy.buffer as ArrayBuffer;
    this.#dependencies.port.postMessage(memory, [memory]);
  }

  #handleInbox(): void {
    const messages = this.#inbox;
    this.#inbox = [];
    for (const message of messages) {
      if (message instanceof ArrayBuffer) this.#handlePacket(Buffer.from(message));
      else this.#dependencies.onMessage(message as Incoming);
    }
  }

  #handlePacket(packet: Buffer): void {
    for (let at = 0; at < packet.length; ) {
      const end = at + headerBytes + readUint32(packet, at + 5);
      // A connection that this side has closed no longer has a receiver.
      const receiver = this.receivers.get(readUint32(packet, at));
      receiver?.onFrame(packet[at + 4] as number, packet.subarray(at + headerBytes, end));
      at = end;
    }
  }
}
