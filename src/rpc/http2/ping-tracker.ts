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

const maxPendingPings = 64;
const payloadBytes = 8;
const payloadMarker = 0x706f7274;
/**
 * This many consecutive PINGs are treated as bandwidth probes if they follow each other closely and
 * we sent DATA between them.
 */
const minProbes = 8;
const maxProbeGapMs = 20;

interface PendingPing {
  readonly sentMs: number;
  readonly resolve: (roundTripMs: number) => void;
  readonly reject: (error: Error) => void;
}

export class PingTracker {
  readonly #sender: Sender;
  readonly #clock: Clock;
  readonly #pending = new Map<number, PendingPing>();
  #next = 1;
  #probes = 0;
  #lastPingMs = 0;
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
    if (this.#pending.size >= maxPendingPings) {
      return Promise.reject(new Error("too many unacknowledged PINGs"));
    }
    const number = this.#next;
    this.#next = (number + 1) >>> 0;
    const payload = Buffer.allocUnsafe(payloadBytes);
    writeUint32(payload, writeUint32(payload, 0, payloadMarker), number);
    this.#sender.controlFrame(FrameType.PING, 0, payload, 0, payloadBytes);
    return new Promise((resolve, reject) => {
      this.#pending.set(number, { sentMs: this.#clock.now(), resolve, reject });
    });
  }

  /**
   * Acknowledges a PING from the peer.
   *
   * grpc-go sends a PING on the first DATA after each acknowledgement. Immediate acknowledgements
   * would then make up half the writes of a busy connection. The acknowledgement of such a probe is
   * therefore sent with the next output, or after one millisecond.
   */
  acknowledge(source: Buffer, start: number, nowMs: number): void {
    const { output, dataBytesSent } = this.#sender;
    const isProbe = dataBytesSent > this.#dataBytesSent && nowMs - this.#lastPingMs < maxProbeGapMs;
    this.#probes = isProbe ? this.#probes + 1 : 0;
    this.#lastPingMs = nowMs;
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

  onAck(source: Buffer, start: number): void {
    const number = readUint32(source, start + 4);
    const ping = this.#pending.get(number);
    if (ping === undefined || readUint32(source, start) !== payloadMarker) return;
    this.#pending.delete(number);
    ping.resolve(this.#clock.now() - ping.sentMs);
  }

  fail(error: Error): void {
    for (const ping of this.#pending.values()) ping.reject(error);
    this.#pending.clear();
  }
}
