// Keeps all leases of a client alive on one stream. Each is renewed every third of its TTL, counted from
// when the renewal was sent, so that the client gives a lease up no later than the server does. The time in
// which the machine slept counts: the server's clock went on.

import { inRootContext } from "../base/async/call-context.ts";
import type { Clock, Timer } from "../io/time/clock.ts";
import type {
  DeepPartial,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from "../wire/generated/rpc.ts";
import type { Caller } from "./caller.ts";
import type { Lease } from "./lease.ts";
import { StandingStream } from "./standing-stream.ts";

/** Who is told about one lease. */
export interface Renewable {
  readonly id: bigint;
  /** The object that stands for the lease in the program. */
  readonly handle?: Lease;
  /** `expiresAtMs`: by the clock of the KeepAlive, the lease lasts until then at least. */
  onRenewed(response: LeaseKeepAliveResponse, expiresAtMs: number): void;
  onLost(why: string, cause?: unknown): void;
}

interface Entry {
  readonly lease: Renewable;
  ttlMs: number;
  expiresAtMs: number;
  renewAtMs: number;
  sentAtMs: number;
  /** When the questions were sent that this stream has not answered: it answers them in order. */
  unansweredMs: number[];
}

/** While an answer is awaited, the question is not repeated sooner. */
const repeatMinMs = 500;
/** Timers stand still while the machine sleeps. So soon after it wakes up, a holder hears that its lease is over. */
const lookMs = 250;
/** What is due within this share of its TTL is renewed along, so that many leases take few passes. */
const earlyShare = 1 / 30;
/** A step of the wall clock that may have been a pause of a virtual machine, which no other clock shows. */
const wallStepMs = 1_000;

export class KeepAlive {
  readonly clock: Clock;
  readonly #entries = new Map<bigint, Entry>();
  readonly #stream: StandingStream<DeepPartial<LeaseKeepAliveRequest>, LeaseKeepAliveResponse>;
  #timer: Timer | undefined;
  /** No lease needs anything before then. */
  #dueAtMs = Number.POSITIVE_INFINITY;
  #lastFailure: unknown;

  /** `clock` goes on while the machine sleeps. */
  constructor(caller: Caller, clock: Clock) {
    this.clock = clock;
    this.#stream = new StandingStream(caller, {
      pauseMsMax: 1_000,
      isWanted: () => this.#entries.size > 0,
      open: (options) => caller.transport.lease.leaseKeepAlive(options),
      onOpen: () => this.#pass(),
      onResponse: (response) => this.#renewed(response),
      onEnd: (failure) => this.#interrupted(failure),
    });
  }

  /** `askedAtMs`: when the lease was asked for. */
  add(lease: Renewable, ttlSeconds: number, askedAtMs: number): void {
    const ttlMs = ttlSeconds * 1000;
    const entry: Entry = {
      lease,
      ttlMs,
      expiresAtMs: askedAtMs + ttlMs,
      renewAtMs: askedAtMs + ttlMs / 3,
      sentAtMs: askedAtMs,
      unansweredMs: [],
    };
    this.#entries.set(lease.id, entry);
    this.#plan(entry);
    this.#stream.update();
  }

  /** Returns the object for which the lease with this id is being renewed. */
  handleOf(id: bigint): Lease | undefined {
    return this.#entries.get(id)?.lease.handle;
  }

  /** Stops renewing. The lease itself lives on until it expires. */
  remove(id: bigint): void {
    this.#entries.delete(id);
    if (this.#entries.size > 0) return;
    this.#timer?.cancel();
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    this.#stream.update();
  }

  async close(): Promise<void> {
    for (const id of this.#entries.keys()) this.remove(id);
    await this.#stream.ended;
  }

  /** What was asked on the broken stream may be lost: it is asked again on the next. */
  #interrupted(failure: unknown): void {
    this.#lastFailure = failure;
    for (const entry of this.#entries.values()) {
      if (entry.unansweredMs.length > 0) entry.renewAtMs = entry.sentAtMs;
      entry.unansweredMs = [];
    }
  }

  #renewed(response: LeaseKeepAliveResponse): void {
    const entry = this.#entries.get(response.ID);
    if (!entry) return;
    if (response.TTL <= 0) {
      this.#lose(entry, "it expired or was revoked");
      return;
    }
    // Of a question that was repeated the answer may be to the first: the lease lasts from then on for sure, no longer.
    const sentAtMs = entry.unansweredMs.shift() ?? entry.expiresAtMs - entry.ttlMs;
    entry.ttlMs = response.TTL * 1000;
    entry.expiresAtMs = sentAtMs + entry.ttlMs;
    entry.renewAtMs = entry.sentAtMs + entry.ttlMs / 3;
    this.#plan(entry);
    entry.lease.onRenewed(response, entry.expiresAtMs);
  }

  /** Renews what is due, gives up what is over, and sets the timer for the next. */
  #pass(): void {
    const now = this.clock.now();
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    for (const entry of this.#entries.values()) {
      if (now >= entry.expiresAtMs) {
        this.#lose(entry, "it could not be renewed in time", this.#lastFailure);
        continue;
      }
      if (this.#stream.isOpen && now >= entry.renewAtMs - entry.ttlMs * earlyShare) {
        entry.sentAtMs = now;
        entry.unansweredMs.push(now);
        entry.renewAtMs = now + Math.max(repeatMinMs, entry.ttlMs / 3);
        this.#stream.send({ ID: entry.lease.id });
      }
      this.#plan(entry);
    }
  }

  #plan({ renewAtMs, expiresAtMs }: Entry): void {
    // Without a stream only the expiry matters; opening one makes a pass.
    const dueAtMs = this.#stream.isOpen ? Math.min(renewAtMs, expiresAtMs) : expiresAtMs;
    if (dueAtMs >= this.#dueAtMs) return;
    this.#dueAtMs = dueAtMs;
    inRootContext(() => this.#setTimer());
  }

  #setTimer(): void {
    const { clock } = this;
    const wallAheadMs = clock.wallNow() - clock.now();
    const delayMs = Math.min(lookMs, Math.max(0, this.#dueAtMs - clock.now()));
    this.#timer?.cancel();
    this.#timer = clock.setTimer(delayMs, () => {
      const now = clock.now();
      // It may as well have been set, so nothing is given up for it: the server is asked.
      const hasStepped = clock.wallNow() - now > wallAheadMs + wallStepMs;
      if (hasStepped) for (const entry of this.#entries.values()) entry.renewAtMs = now;
      if (hasStepped || now >= this.#dueAtMs) this.#pass();
      else this.#setTimer();
    });
  }

  #lose(entry: Entry, why: string, cause?: unknown): void {
    this.remove(entry.lease.id);
    entry.lease.onLost(why, cause);
  }
}
