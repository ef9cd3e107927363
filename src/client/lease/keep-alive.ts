// Renews all of a client's leases over one stream.
//
// Each lease is renewed after a third of its TTL. The TTL is counted from the moment that the
// renewal was sent, so the client considers a lease lost no later than the server does. Time during
// which the machine was suspended counts too, because the server's clock kept running.
//
// A server answers the renewals of one stream in order, and an etcd follower waits 7 s for a renewal
// that it has forwarded to a silent leader. Overdue renewals are therefore also sent on a second
// stream. The first stream stays open meanwhile, so that a slow server can still answer it.

import { inRootContext } from "../../base/async/call-context.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { patienceFor } from "../../io/time/failover-timing.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import type {
  DeepPartial,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from "../../wire/generated/rpc.ts";
import type { Caller } from "../connection/caller.ts";
import { SharedStream } from "../connection/shared-stream.ts";
import type { Lease } from "./lease.ts";

/** Receives the renewal results for one lease. */
export interface Renewable {
  readonly id: bigint;
  /** The `Lease` object that the application holds. */
  readonly handle?: Lease;
  /**
   * Called after each renewal. The lease is valid at least until `expiresAtMs` on the `KeepAlive`
   * clock.
   */
  onRenewed(response: LeaseKeepAliveResponse, expiresAtMs: number): void;
  onLost(why: string, cause?: unknown): void;
}

interface Entry {
  readonly lease: Renewable;
  ttlMs: number;
  expiresAtMs: number;
  renewAtMs: number;
  sentAtMs: number;
  /**
   * Send times of the renewals that the current stream has not answered yet. The server answers
   * them in order.
   */
  unansweredMs: number[];
}

/** Minimum time before an unanswered renewal is sent again. */
const minResendDelayMs = 500;
/**
 * Maximum timer delay. Timers stop while the machine is suspended, so this bounds how long after a
 * resume a holder learns that its lease has expired.
 */
const maxTimerDelayMs = 250;
/**
 * A lease that is due within this fraction of its TTL is renewed early, so that one pass handles
 * many leases.
 */
const earlyRenewalFraction = 1 / 30;
/**
 * A wall clock jump larger than this may mean that the virtual machine was paused, which no other
 * clock reveals.
 */
const wallClockJumpMs = 1_000;
/** Maximum number of additional streams. It lets them span an election even for a short TTL. */
const maxHedges = 16;

export class KeepAlive {
  readonly clock: Clock;
  readonly #caller: Caller;
  readonly #entries = new Map<bigint, Entry>();
  readonly #stream: SharedStream<DeepPartial<LeaseKeepAliveRequest>, LeaseKeepAliveResponse>;
  #timer: Timer | undefined;
  /** The earliest time at which any lease needs renewal or expires. */
  #dueAtMs = Number.POSITIVE_INFINITY;
  #lastFailure: unknown;
  /** Runs while renewals are unanswered, and restarts whenever the stream makes progress. */
  #overdueTimer: Timer | undefined;
  #overdueAtMs = Number.POSITIVE_INFINITY;
  /** Number of responses on the main stream. */
  #responses = 0;
  #openHedges = 0;
  /** Cancels the additional streams. */
  #hedges = new AbortController();

  /** `clock` must keep advancing while the machine is suspended. */
  constructor(caller: Caller, clock: Clock) {
    this.clock = clock;
    this.#caller = caller;
    this.#stream = new SharedStream(caller, {
      maxBackoffMs: 1_000,
      isNeeded: () => this.#entries.size > 0,
      open: (options) => caller.transport.lease.leaseKeepAlive(options),
      onOpen: () => this.#processDueLeases(),
      onResponse: (response) => this.#renewed(response),
      onEnd: (failure) => this.#interrupted(failure),
    });
  }

  /** Starts renewing a lease. `requestedAtMs` is the time at which the grant request was sent. */
  add(lease: Renewable, ttlSeconds: number, requestedAtMs: number): void {
    const ttlMs = ttlSeconds * 1000;
    const entry: Entry = {
      lease,
      ttlMs,
      expiresAtMs: requestedAtMs + ttlMs,
      renewAtMs: requestedAtMs + ttlMs / 3,
      sentAtMs: requestedAtMs,
      unansweredMs: [],
    };
    this.#entries.set(lease.id, entry);
    this.#schedule(entry);
    this.#stream.update();
  }

  /** Returns the object for which the lease with this id is being renewed. */
  handleOf(id: bigint): Lease | undefined {
    return this.#entries.get(id)?.lease.handle;
  }

  /** Stops renewing a lease. The lease remains on the server until it expires. */
  remove(id: bigint): void {
    this.#entries.delete(id);
    if (this.#entries.size > 0) return;
    this.#timer?.cancel();
    this.#stopHedging();
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    this.#stream.update();
  }

  async close(): Promise<void> {
    for (const id of this.#entries.keys()) this.remove(id);
    await this.#stream.ended;
  }

  /**
   * Handles a broken stream. Unanswered renewals may have been lost, so they are sent again on the
   * next stream.
   */
  #interrupted(failure: unknown): void {
    this.#lastFailure = failure;
    this.#stopHedging();
    for (const entry of this.#entries.values()) {
      if (entry.unansweredMs.length > 0) entry.renewAtMs = entry.sentAtMs;
      entry.unansweredMs = [];
    }
  }

  /** Handles a response. `hedgedAtMs` is the send time if it arrived on an additional stream. */
  #renewed(response: LeaseKeepAliveResponse, hedgedAtMs?: number): void {
    if (hedgedAtMs === undefined) this.#responses++;
    const entry = this.#entries.get(response.ID);
    if (!entry) return;
    if (response.TTL <= 0) {
      this.#lose(entry, "it expired or was revoked");
      return;
    }
    // If the renewal was sent more than once, this response may answer the first attempt. Counting
    // the TTL from the oldest send time is therefore the only safe choice.
    const sentAtMs = hedgedAtMs ?? entry.unansweredMs.shift() ?? entry.expiresAtMs - entry.ttlMs;
    entry.ttlMs = response.TTL * 1000;
    entry.expiresAtMs = Math.max(entry.expiresAtMs, sentAtMs + entry.ttlMs);
    entry.renewAtMs = entry.sentAtMs + entry.ttlMs / 3;
    this.#schedule(entry);
    entry.lease.onRenewed(response, entry.expiresAtMs);
  }

  /**
   * Renews the leases that are due, reports expired ones as lost and sets the timer for the next
   * pass.
   */
  #processDueLeases(): void {
    const now = this.clock.now();
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    for (const entry of this.#entries.values()) {
      if (now >= entry.expiresAtMs) {
        this.#lose(entry, "it could not be renewed in time", this.#lastFailure);
        continue;
      }
      if (this.#stream.isOpen && now >= entry.renewAtMs - entry.ttlMs * earlyRenewalFraction) {
        entry.sentAtMs = now;
        entry.unansweredMs.push(now);
        entry.renewAtMs = now + Math.max(minResendDelayMs, entry.ttlMs / 3);
        this.#stream.send({ ID: entry.lease.id });
      }
      this.#schedule(entry);
    }
    this.#watchForOverdue();
  }

  #unanswered(): Entry[] {
    return [...this.#entries.values()].filter(({ unansweredMs }) => unansweredMs.length > 0);
  }

  /** Acts if renewals are unanswered and the stream delivers nothing for a fraction of the TTL. */
  #watchForOverdue(): void {
    const unanswered = this.#unanswered();
    if (unanswered.length === 0) return;
    const shortestMs = unanswered.reduce((ms, { ttlMs }) => Math.min(ms, ttlMs), Infinity);
    // Half of the time to expiry has to remain for the move, an election and the renewal itself.
    const patienceMs = patienceFor(shortestMs / 2);
    const atMs = this.clock.now() + patienceMs;
    if (atMs >= this.#overdueAtMs) return;
    this.#overdueAtMs = atMs;
    const responses = this.#responses;
    const onTimer = () => {
      this.#overdueAtMs = Number.POSITIVE_INFINITY;
      if (this.#responses === responses) {
        this.#caller.transport.failover?.check(patienceMs);
        // Failures are handled where the main stream reports them.
        this.#hedge().catch(() => undefined);
      }
      this.#watchForOverdue();
    };
    this.#overdueTimer?.cancel();
    this.#overdueTimer = inRootContext(() => this.clock.setTimer(patienceMs, onTimer));
  }

  /** Sends the unanswered renewals on a new stream, and replaces the main stream if it is stuck. */
  async #hedge(): Promise<void> {
    const entries = this.#unanswered();
    if (entries.length === 0 || this.#openHedges >= maxHedges) return;
    const [sentAtMs, responses] = [this.clock.now(), this.#responses];
    const { signal } = this.#hedges;
    const send = (options: RpcCallOptions) => {
      const stream = this.#caller.transport.lease.leaseKeepAlive(options);
      for (const { lease } of entries) stream.write({ ID: lease.id }).catch(() => {});
      stream.end();
      return stream;
    };
    this.#openHedges++;
    try {
      for await (const response of this.#caller.stream(send, { signal })) {
        this.#renewed(response, sentAtMs);
      }
    } finally {
      this.#openHedges--;
    }
    if (!signal.aborted && this.#responses === responses) this.#stream.replace();
  }

  #stopHedging(): void {
    this.#overdueTimer?.cancel();
    this.#overdueAtMs = Number.POSITIVE_INFINITY;
    this.#hedges.abort();
    this.#hedges = new AbortController();
  }

  #schedule({ renewAtMs, expiresAtMs }: Entry): void {
    // While the stream is down, only expiry needs a timer. Opening the stream triggers a pass.
    const dueAtMs = this.#stream.isOpen ? Math.min(renewAtMs, expiresAtMs) : expiresAtMs;
    if (dueAtMs >= this.#dueAtMs) return;
    this.#dueAtMs = dueAtMs;
    inRootContext(() => this.#setTimer());
  }

  #setTimer(): void {
    const { clock } = this;
    const wallAheadMs = clock.wallNow() - clock.now();
    const delayMs = Math.min(maxTimerDelayMs, Math.max(0, this.#dueAtMs - clock.now()));
    this.#timer?.cancel();
    this.#timer = clock.setTimer(delayMs, () => {
      const now = clock.now();
      // The jump may also be a mere clock adjustment, so no lease is declared lost. All leases are
      // renewed immediately instead, and the server decides.
      const hasJumped = clock.wallNow() - now > wallAheadMs + wallClockJumpMs;
      if (hasJumped) for (const entry of this.#entries.values()) entry.renewAtMs = now;
      if (hasJumped || now >= this.#dueAtMs) this.#processDueLeases();
      else this.#setTimer();
    });
  }

  #lose(entry: Entry, why: string, cause?: unknown): void {
    this.remove(entry.lease.id);
    entry.lease.onLost(why, cause);
  }
}
