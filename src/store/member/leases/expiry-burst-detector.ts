// Notices that thousands of leases are ending, by what is applied, so on followers too. Flushing them costs nearly as much
// as ending them, and only the ending has a time to keep: flushes wait meanwhile, as far as memory and quota allow.

import { Quota } from "../apply/quota.ts";
import type { ReplicaDependencies, ReplicaOptions } from "../replica-options.ts";

/** So many ends within this time are a rush, which lasts as long again. */
const rushLeases = 1024;
const rushMs = 200;
/** Half of what makes `SpaceGate` refuse writes. */
const maxWaitingFlushes = 8;

type LeaseRushDependencies = Pick<ReplicaDependencies, "clock" | "store" | "metrics">;

export class LeaseRush {
  readonly #parts: LeaseRushDependencies;
  readonly #maxOverlayBytes: number;
  readonly #quotaBytes: number;
  /** Ends are counted from this number and time on. */
  #countedFrom = 0;
  #countedFromMs = Number.NEGATIVE_INFINITY;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(
    options: Pick<ReplicaOptions, "flushBytes" | "quotaBytes">,
    parts: LeaseRushDependencies,
  ) {
    this.#parts = parts;
    this.#maxOverlayBytes = options.flushBytes * maxWaitingFlushes;
    this.#quotaBytes = new Quota(options.quotaBytes, parts.store).bytesMax;
  }

  get holdsFlush(): boolean {
    const { clock, store } = this.#parts;
    if (clock.now() >= this.#untilMs) return false;
    // What waits counts against the quota.
    const roomBytes = (this.#quotaBytes - store.size().inUseBytes) / 2;
    return store.overlayBytes < Math.min(this.#maxOverlayBytes, roomBytes);
  }

  afterApply(): void {
    const { clock, metrics, store } = this.#parts;
    const ended = metrics.leasesRevoked.value;
    if (ended === this.#countedFrom) return;
    const nowMs = clock.now();
    if (ended - this.#countedFrom >= rushLeases) {
      this.#untilMs = nowMs + rushMs;
      store.sortPending();
    } else if (nowMs - this.#countedFromMs < rushMs) return;
    this.#countedFrom = ended;
    this.#countedFromMs = nowMs;
  }
}
