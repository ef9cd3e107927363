// Probes a peer every few seconds to measure the smoothed round-trip time and the drift between the
// two clocks.

import type { ClientRequest, IncomingMessage } from "node:http";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { IdleTimer } from "./idle-timer.ts";
import type { PeerLink } from "./peer-link.ts";
import { formatId, paths } from "./peer-protocol.ts";
import { readReply } from "./peer-request.ts";

/** The weight of the newest sample in the moving average of the round-trip time. */
const newestWeight = 0.125;
const driftWarnMs = 1000;
/** Minimum interval between warnings about one peer. */
const warnIntervalMs = 30_000;

export class Prober {
  readonly #link: PeerLink;
  /** Until this time, a peer that has never replied is assumed to be starting. */
  readonly #startDeadlineMs: number;
  #request: ClientRequest | undefined = undefined;
  #nextMs: number;
  #warnedMs = Number.NEGATIVE_INFINITY;
  #roundTripMs: number | undefined = undefined;
  #clockDriftMs: number | undefined = undefined;
  #closed = false;

  constructor(link: PeerLink) {
    this.#link = link;
    // The first probe is sent early, so that a new member has measurements to report.
    this.#nextMs = link.context.clock.now() + link.context.limits.probeIntervalMs / 32;
    this.#startDeadlineMs = this.#nextMs + 4 * link.context.limits.probeIntervalMs;
  }

  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  get clockDriftMs(): number | undefined {
    return this.#clockDriftMs;
  }

  /** Sends a probe if one is due. The transport calls this several times per idle timeout. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs || this.#request !== undefined) return;
    this.#nextMs = nowMs + this.#link.context.limits.probeIntervalMs;
    this.#probe();
  }

  close(): void {
    this.#closed = true;
    this.#request?.destroy();
  }

  #probe(): void {
    const { clock, dialer, limits } = this.#link.context;
    const address = this.#link.picker.current;
    if (address === undefined) return;
    const startMs = clock.now();
    const request = dialer.open(address, { method: "GET", path: paths.probing, headers: {} });
    this.#request = request;
    const timer = new IdleTimer(clock, limits.postTimeoutMs, () =>
      request.destroy(new Error(`no reply within ${limits.postTimeoutMs} ms`)),
    );
    const settle = (failure: string | undefined): void => {
      timer.cancel();
      this.#request = undefined;
      if (failure === undefined) return;
      // Retry early, so that there are measurements soon after the peer is back.
      this.#nextMs = startMs + limits.probeIntervalMs / 4;
      if (this.#roundTripMs === undefined && startMs < this.#startDeadlineMs) return;
      this.#warn("prober detected unhealthy status", { error: failure });
    };
    request.on("error", (error) => settle(error.message));
    // The request leaves after the handshakes, which would otherwise count as round trip and as drift.
    let sentMs = startMs;
    const onConnected = (): void => {
      sentMs = clock.now();
    };
    request.once("socket", (socket) => {
      onConnected();
      if (!request.reusedSocket)
        socket.once(address.secure ? "secureConnect" : "connect", onConnected);
    });
    request.once("response", (response) => {
      void this.#checkResponse(response, sentMs).then(settle);
    });
    request.end();
  }

  async #checkResponse(response: IncomingMessage, sentMs: number): Promise<string | undefined> {
    const { clock } = this.#link.context;
    const text = await readReply(clock, response);
    if (response.statusCode !== 200) return `status ${response.statusCode}`;
    const peerNowMs = parseProbe(text);
    if (peerNowMs === undefined) return "the reply to the probe is invalid";
    const roundTripMs = clock.now() - sentMs;
    const smoothed = this.#roundTripMs ?? roundTripMs;
    this.#roundTripMs = (1 - newestWeight) * smoothed + newestWeight * roundTripMs;
    this.#link.counters.roundTripSeconds.observe(roundTripMs / 1000);
    this.#clockDriftMs = peerNowMs + roundTripMs / 2 - clock.wallNow();
    if (Math.abs(this.#clockDriftMs) > driftWarnMs) {
      this.#warn("prober found high clock drift", { "clock-drift": `${this.#clockDriftMs}ms` });
    }
    return undefined;
  }

  #warn(message: string, fields: Readonly<Record<string, string>>): void {
    const nowMs = this.#link.context.clock.now();
    if (this.#closed || nowMs - this.#warnedMs < warnIntervalMs) return;
    this.#warnedMs = nowMs;
    this.#link.context.log.warn(message, {
      "remote-peer-id": formatId(this.#link.peerId),
      rtt: this.#roundTripMs === undefined ? undefined : `${this.#roundTripMs}ms`,
      ...fields,
    });
  }
}

/** Returns the body of the reply to a probe. */
export function probeReply(wallNowMs: number): string {
  return `{"OK":true,"Now":"${new Date(wallNowMs).toISOString()}"}\n`;
}

/**
 * Returns the peer's wall-clock time in Unix milliseconds, or undefined if the reply is invalid or
 * reports a failure.
 */
function parseProbe(text: string): number | undefined {
  const { OK, Now } = parseJsonObject(text) ?? {};
  const nowMs = typeof Now === "string" ? Date.parse(Now) : Number.NaN;
  return OK === true && Number.isFinite(nowMs) ? nowMs : undefined;
}
