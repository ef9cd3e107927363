// Detects that thousands of leases are expiring at once, and postpones flushes during the burst as
// far as memory and the quota allow. Flushing the revokes costs nearly as much as applying them,
// and only applying them is urgent. The detector counts applied revokes, so it also works on
// followers.

import type { Clock } from "../../../io/time/clock.ts";
import type { Store } from "../../mvcc/store.ts";
import { Quota } from "../apply/quota.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";

/**
 * A burst is `burstLeases` revokes within `burstMs`. It is considered active for another `burstMs`.
 */
const burstLeases = 1024;
const burstMs = 200;
/**
 * Flushes are postponed up to this multiple of the flush threshold, which is half of where
 * `WriteAdmission` rejects writes.
 */
const maxWaitingFlushes = 16;

export interface ExpiryBurstDependencies {
  readonly clock: Clock;
  readonly store: Store;
  readonly metrics: MemberMetrics;
}

export class ExpiryBurstDetector {
  readonly #dependencies: ExpiryBurstDependencies;
  readonly #maxOverlayBytes: number;
  readonly #quotaBytes: number;
  /** The revoke count at the start of the current window. */
  #windowStartCount = 0;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(
    options: { readonly flushBytes: number; readonly quotaBytes: number },
    dependencies: ExpiryBurstDependencies,
  ) {
    this.#dependencies = dependencies;
    this.#maxOverlayBytes = options.flushBytes * maxWaitingFlushes;
    this.#quotaBytes = new Quota(options.quotaBytes, dependencies.store).maxBytes;
  }

  get postponesFlush(): boolean {
    const { clock, store } = this.#dependencies;
    if (clock.now() >= this.#untilMs) return false;
    // Unflushed changes count against the quota, so use at most half of what is left of it.
    const availableBytes = (this.#quotaBytes - store.size().inUseBytes) / 2;
    return store.memtableBytes < Math.min(this.#maxOverlayBytes, availableBytes);
  }

  afterApply(): void {
    const { clock, metrics, store } = this.#dependencies;
    const revoked = metrics.leasesRevoked.value;
    if (revoked === this.#windowStartCount) return;
    const nowMs = clock.now();
    if (revoked - this.#windowStartCount >= burstLeases) {
      this.#untilMs = nowMs + burstMs;
      store.sortPending();
    } else if (nowMs - this.#windowStartMs < burstMs) return;
    this.#windowStartCount = revoked;
    this.#windowStartMs = nowMs;
  }
}
