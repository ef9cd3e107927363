// Keepalive for either end of a connection. After a period without incoming data it sends a PING,
// and it destroys the connection if nothing arrives in time. This file also enforces the server's
// ping policy, which disconnects clients that ping too often.

import { Kind, withoutNullish } from "../../base/options/option-rules.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { ErrorCode, type Http2Session } from "../http2/types.ts";
import { grpcOptionRules } from "./option-kinds.ts";

/** Controls the pings with which either end detects a dead connection. */
export interface KeepaliveOptions {
  /**
   * How long the connection may go without incoming data before a PING is sent. Default two hours.
   */
  readonly timeMs: number;
  /**
   * How long to wait for the PING's acknowledgement before closing the connection. Default 20 s.
   */
  readonly timeoutMs: number;
  /** Whether to send pings while no stream is open. */
  readonly permitWithoutStream: boolean;
}

export const keepaliveRules = grpcOptionRules<KeepaliveOptions>("keepalive", {
  timeMs: Kind.duration,
  timeoutMs: Kind.duration,
  permitWithoutStream: Kind.boolean,
});

/** Defaults for the fields that a plain JavaScript caller may omit. */
const defaults: KeepaliveOptions = {
  timeMs: 2 * 60 * 60 * 1000,
  timeoutMs: 20_000,
  permitWithoutStream: false,
};

export function withKeepaliveDefaults(options: Partial<KeepaliveOptions>): KeepaliveOptions {
  return { ...defaults, ...withoutNullish(options) };
}

/** A timer that fires this late shows that the event loop was blocked. */
const blockedMs = 50;

/** Sends keepalive pings on one session until the session closes. */
export class Keepalive {
  pingsSent = 0;
  readonly #session: Http2Session;
  readonly #options: KeepaliveOptions;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(session: Http2Session, options: KeepaliveOptions, clock: Clock) {
    this.#session = session;
    this.#options = options;
    this.#clock = clock;
    this.#wait(options.timeMs);
    // A pending timer would keep the closed session and its buffers in memory, by default for hours.
    void session.whenClosed.then(() => this.#stop());
  }

  #stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #wait(delayMs: number): void {
    if (this.#stopped) return;
    this.#timer = this.#clock.setTimer(delayMs, () => this.#check(), { unref: true });
  }

  #check(): void {
    const session = this.#session;
    if (this.#stopped || session.closed) return;
    const { timeMs, permitWithoutStream } = this.#options;
    const silentMs = this.#clock.now() - session.lastReceivedMs;
    if (silentMs < timeMs) this.#wait(timeMs - silentMs);
    else if (session.activeStreams === 0 && !permitWithoutStream) this.#wait(timeMs);
    else this.#ping();
  }

  #ping(): void {
    this.pingsSent++;
    this.#awaitAck(this.#clock.now(), this.#options.timeoutMs);
    this.#session.ping().then(
      () => {
        this.#timer?.cancel();
        this.#wait(this.#options.timeMs);
      },
      () => this.#timer?.cancel(),
    );
  }

  /**
   * Waits for the PING's acknowledgement. It may be queued behind a large message, so any incoming
   * data restarts the timeout.
   */
  #awaitAck(sentMs: number, delayMs: number, isLastChance = false): void {
    const session = this.#session;
    const { timeoutMs } = this.#options;
    const dueMs = this.#clock.now() + delayMs;
    const check = () => {
      if (this.#stopped) return;
      // Overdue timers run before sockets are read, so the acknowledgement may be waiting.
      if (!isLastChance && this.#clock.now() - dueMs > blockedMs)
        return this.#awaitAck(sentMs, blockedMs, true);
      const silentMs = this.#clock.now() - Math.max(sentMs, session.lastReceivedMs);
      if (silentMs < timeoutMs) this.#awaitAck(sentMs, timeoutMs - silentMs);
      else session.destroy(new Error("keepalive ping failed to receive ACK within timeout"));
    };
    this.#timer = this.#clock.setTimer(delayMs, check, { unref: true });
  }
}

/**
 * Limits how often clients may ping a server, which disconnects them after the third early ping.
 */
export interface PingPolicy {
  /** Minimum interval between a client's pings. Default five minutes. */
  readonly minTimeMs: number;
  /**
   * Whether `minTimeMs` also applies while the client has no open streams. If false, such a client
   * may ping only every two hours.
   */
  readonly permitWithoutStream: boolean;
}

const maxStrikes = 2;
const minTimeWithoutStreamMs = 2 * 60 * 60 * 1000;

/** Enforces the ping policy for one connection. */
export class PingEnforcement {
  readonly #policy: PingPolicy;
  #lastPingMs = Number.NEGATIVE_INFINITY;
  #framesSent = -1;
  #strikes = 0;

  constructor(policy: PingPolicy) {
    this.#policy = policy;
  }

  /** Records a PING. Sends GOAWAY after the third one that arrives too early. */
  onPing(session: Http2Session, nowMs: number): void {
    const sincePingMs = nowMs - this.#lastPingMs;
    this.#lastPingMs = nowMs;
    // A ping is always allowed if the server has sent headers or data since the previous one.
    if (session.framesSent !== this.#framesSent) {
      this.#framesSent = session.framesSent;
      this.#strikes = 0;
      return;
    }
    const isIdle = session.activeStreams === 0 && !this.#policy.permitWithoutStream;
    if (sincePingMs < (isIdle ? minTimeWithoutStreamMs : this.#policy.minTimeMs)) this.#strikes++;
    if (this.#strikes > maxStrikes) session.goAway(ErrorCode.ENHANCE_YOUR_CALM, "too_many_pings");
  }
}
