// Handles PING frames in both directions. It tracks our PINGs until they are acknowledged, and
// acknowledges the peer's. Our payload is a fixed marker followed by a counter.

import type { Clock } from "../../io/time/clock.ts";
import {
  copyBytes,
  Flag,
  FrameType,
  frameHeaderBytes,
  readUint32,
  writeFrameHeader,
  writeUint32,
} from "./frames.ts";
import type { Sender } from "./sender.ts";

const maxWaiting = 64;
const payloadBytes = 8;
const MARK = 0x706f7274;
/**
 * This many consecutive PINGs are treated as bandwidth probes if they follow each other closely and
 * we sent DATA between them.
 */
const minProbes = 8;
const maxProbeGapMs = 20;

interface Waiting {
  readonly sentMs: number;
  readonly resolve: (roundTripMs: number) => void;
  readonly reject: (error: Error) => void;
}

export class PingBook {
  readonly #sender: Sender;
  readonly #clock: Clock;
  readonly #waiting = new Map<number, Waiting>();
  #next = 1;
  #probes = 0;
  #lastAskedMs = 0;
  #dataBytesSent = 0;
  #isFlushDue = false;
  readonly #flush = (): void => {
    this.#isFlushDue = false;
    this.#sender.output.flushScheduled();
  };

  constructor(sender: Sender, clock: Clock) {
    this.#sender = sender;
    this.#clock = clock;
  }

  /**
   * Sends a PING and resolves with the round-trip time in milliseconds. Rejects if too many PINGs
   * are unacknowledged.
   */
  send(): Promise<number> {
    if (this.#waiting.size >= maxWaiting) {
      return Promise.reject(new Error("too many unacknowledged PINGs"));
    }
    const number = this.#next;
    this.#next = (number + 1) >>> 0;
    const payload = Buffer.allocUnsafe(payloadBytes);
    writeUint32(payload, writeUint32(payload, 0, MARK), number);
    this.#sender.controlFrame(FrameType.PING, 0, payload, 0, payloadBytes);
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, { sentMs: this.#clock.now(), resolve, reject });
    });
  }

  /**
   * Acknowledges a PING from the peer.
   *
   * grpc-go sends a PING on the first DATA after each acknowledgement. Immediate acknowledgements
   * would then make up half the writes of a busy connection. The acknowledgement of such a probe is
   * therefore sent with the next output, or after one millisecond.
   */
  answer(source: Buffer, start: number, nowMs: number): void {
    const { output, dataBytesSent } = this.#sender;
    const isProbe =
      dataBytesSent > this.#dataBytesSent && nowMs - this.#lastAskedMs < maxProbeGapMs;
    this.#probes = isProbe ? this.#probes + 1 : 0;
    this.#lastAskedMs = nowMs;
    this.#dataBytesSent = dataBytesSent;
    const mayWait = this.#probes >= minProbes;
    const length = frameHeaderBytes + payloadBytes;
    const at = mayWait ? output.reserveForLater(length) : output.reserve(length);
    const from = writeFrameHeader(output.bytes, at, payloadBytes, FrameType.PING, Flag.ACK, 0);
    output.length = copyBytes(output.bytes, from, source, start, start + payloadBytes);
    if (!mayWait || this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#clock.setTimer(1, this.#flush, { unref: true });
  }

  answered(source: Buffer, start: number): void {
    const number = readUint32(source, start + 4);
    const waiting = this.#waiting.get(number);
    if (waiting === undefined || readUint32(source, start) !== MARK) return;
    this.#waiting.delete(number);
    waiting.resolve(this.#clock.now() - waiting.sentMs);
  }

  fail(error: Error): void {
    for (const waiting of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
  }
}
