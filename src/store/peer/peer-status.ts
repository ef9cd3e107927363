// Tracks whether a peer is reachable, and since when. Any successful stream, POST or snapshot marks
// the peer active, and any failure marks it inactive until the next success.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { PeerCounters } from "./peer-metrics.ts";
import { formatId } from "./peer-protocol.ts";

export class PeerStatus {
  readonly #id: bigint;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #counters: PeerCounters;
  #activeSinceMs: number | undefined = undefined;

  constructor(id: bigint, clock: Clock, log: Logger, counters: PeerCounters) {
    this.#id = id;
    this.#clock = clock;
    this.#log = log;
    this.#counters = counters;
  }

  get activeSinceMs(): number | undefined {
    return this.#activeSinceMs;
  }

  activate(): void {
    if (this.#activeSinceMs !== undefined) return;
    this.#activeSinceMs = this.#clock.now();
    this.#counters.active = 1;
    this.#log.info("peer became active", { "peer-id": formatId(this.#id) });
  }

  /**
   * Marks the peer inactive because `action` failed on `source`, for example "dial" on "stream
   * message".
   */
  deactivate(source: string, action: string, reason: string): void {
    const error = `failed to ${action} ${formatId(this.#id)} on ${source} (${reason})`;
    if (this.#activeSinceMs === undefined) {
      this.#log.debug("peer deactivated again", { "peer-id": formatId(this.#id), error });
      return;
    }
    this.#log.warn("peer became inactive (message send to peer failed)", {
      "peer-id": formatId(this.#id),
      error,
    });
    this.close();
    this.#counters.disconnects.value++;
  }

  /** Marks the peer inactive without logging or counting a disconnect. */
  close(): void {
    this.#activeSinceMs = undefined;
    this.#counters.active = 0;
  }
}
