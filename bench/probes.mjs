// Open-loop write probes that measure outages and latency. Each write is sent on schedule without
// waiting for earlier ones, so a stall is counted in full (no coordinated omission).
const everyMs = 5;
const probeTimeoutMs = 8_000;
const key = Buffer.from("probe");
const value = Buffer.alloc(256, "p");

/** Measures the longest interval in which none of the given members acknowledges a write. */
export class LongestGap {
  #lastMs = performance.now();
  #longestMs = 0;
  #timer;

  constructor(members) {
    this.#timer = setInterval(() => {
      for (const { client } of members) {
        client.call("put", { key, value }, { timeoutMs: probeTimeoutMs }).then(
          () => this.#onAcknowledged(),
          () => {},
        );
      }
    }, everyMs);
  }

  /** Restarts the measurement. */
  reset() {
    this.#longestMs = 0;
    this.#lastMs = performance.now();
  }

  /** Stops writing and resolves to the longest interval, in milliseconds. */
  async stop() {
    clearInterval(this.#timer);
    this.#onAcknowledged();
    return this.#longestMs;
  }

  #onAcknowledged() {
    const nowMs = performance.now();
    this.#longestMs = Math.max(this.#longestMs, nowMs - this.#lastMs);
    this.#lastMs = nowMs;
  }
}

/**
 * Writes to one member at a fixed rate, and records each write's latency from its scheduled time.
 */
export class PacedWrites {
  #timesMs = [];
  #inFlight = new Set();
  #timer;

  constructor({ client }, perSecond) {
    const startedMs = performance.now();
    let sent = 0;
    this.#timer = setInterval(() => {
      const due = Math.floor(((performance.now() - startedMs) / 1000) * perSecond);
      for (; sent < due; sent += 1) this.#send(client, startedMs + (sent / perSecond) * 1000);
    }, 1);
  }

  #send(client, dueMs) {
    const written = client.call("put", { key, value }, { timeoutMs: probeTimeoutMs }).then(
      () => this.#timesMs.push(performance.now() - dueMs),
      () => this.#timesMs.push(probeTimeoutMs),
    );
    this.#inFlight.add(written);
    written.finally(() => this.#inFlight.delete(written));
  }

  /** Discards the latencies recorded so far. */
  reset() {
    this.#timesMs = [];
  }

  /**
   * Stops writing and waits for the writes in flight. Resolves to the sorted latencies in
   * milliseconds.
   */
  async stop() {
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
    return this.#timesMs.sort((a, b) => a - b);
  }
}
