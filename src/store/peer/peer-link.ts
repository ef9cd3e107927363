// The state that all connections to one peer share: its id, addresses, status and counters.

import type { PeerContext } from "./peer-context.ts";
import type { PeerCounters } from "./peer-metrics.ts";
import { formatId } from "./peer-protocol.ts";
import { UrlPicker } from "./peer-url.ts";

export interface PeerLink {
  readonly context: PeerContext;
  readonly peerId: bigint;
  readonly picker: UrlPicker;
  readonly status: PeerStatus;
  readonly counters: PeerCounters;
}

export function linkTo(context: PeerContext, peerId: bigint, urls: readonly string[]): PeerLink {
  const counters = context.metrics.of(peerId);
  const status = new PeerStatus(peerId, context, counters);
  return { context, peerId, picker: new UrlPicker(urls), status, counters };
}

/**
 * Tracks whether a peer is reachable, and since when. Any successful stream, POST or snapshot marks
 * the peer active, and any failure marks it inactive until the next success.
 */
class PeerStatus {
  readonly #id: bigint;
  readonly #context: PeerContext;
  readonly #counters: PeerCounters;
  #activeSinceMs: number | undefined = undefined;

  constructor(id: bigint, context: PeerContext, counters: PeerCounters) {
    this.#id = id;
    this.#context = context;
    this.#counters = counters;
  }

  get activeSinceMs(): number | undefined {
    return this.#activeSinceMs;
  }

  activate(): void {
    if (this.#activeSinceMs !== undefined) return;
    this.#activeSinceMs = this.#context.clock.now();
    this.#counters.active = 1;
    this.#context.log.info("peer became active", { "peer-id": formatId(this.#id) });
  }

  /**
   * Marks the peer inactive because `action` failed on `source`, for example "dial" on "stream
   * message".
   */
  deactivate(source: string, action: string, reason: string): void {
    const error = `failed to ${action} ${formatId(this.#id)} on ${source} (${reason})`;
    if (this.#activeSinceMs === undefined) {
      this.#context.log.debug("peer deactivated again", { "peer-id": formatId(this.#id), error });
      return;
    }
    this.#context.log.warn("peer became inactive (message send to peer failed)", {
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
