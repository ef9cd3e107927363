// A lease that this client holds: it is renewed in the background until it is released, revoked or lost.

import { callAbortController } from "../base/async/call-signal.ts";
import { invokeCallback } from "../base/async/invoke-callback.ts";
import { markHandled } from "../base/async/mark-handled.ts";
import type { LeaseKeepAliveResponse } from "../wire/generated/rpc.ts";
import type { CallOptions } from "./call-options.ts";
import { hasReason, LeaseLostError } from "./errors.ts";
import type { ResponseHeader } from "./results.ts";
import { SeatGates } from "./seat-gates.ts";

export interface LeaseRenewal {
  readonly header: ResponseHeader;
  readonly id: bigint;
  /** From now. */
  readonly ttlMs: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds: number;
}

export interface LeaseTimeToLive {
  readonly header: ResponseHeader;
  readonly id: bigint;
  /** What is left; less than 0 when there is no such lease. */
  readonly ttlMs: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds: number;
  readonly grantedTtlMs: number;
  /** @deprecated Use `grantedTtlMs`. */
  readonly grantedTtlSeconds: number;
  /** Attached keys; only with `keys`. */
  readonly keys: readonly Uint8Array[];
}

/** The calls that a lease makes about itself. */
interface LeaseCalls {
  timeToLive(id: bigint, options?: CallOptions): Promise<LeaseTimeToLive>;
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseRenewal>;
  revoke(id: bigint, options?: CallOptions): Promise<unknown>;
}

export class Lease implements AsyncDisposable {
  readonly id: bigint;
  /** What the server granted, which may be more than was asked for. */
  readonly grantedTtlMs: number;
  /** @deprecated Use `grantedTtlMs`. */
  readonly grantedTtlSeconds: number;
  /** Of the reply that granted it. */
  readonly header: ResponseHeader;
  /** Resolves when the lease is lost; never when it is revoked or released by its holder. */
  readonly lost: Promise<LeaseLostError>;

  readonly #leases: LeaseCalls;
  readonly #abort = callAbortController();
  readonly #stopRenewing: () => void;
  readonly #isOver: (expiresAtMs: number) => boolean;
  readonly #sleptMs: () => number;
  #resolveLost!: (error: LeaseLostError) => void;
  #held = true;
  #gates: SeatGates | undefined;
  #expiresAtMs: number;

  /** @internal */
  constructor(
    grant: {
      readonly id: bigint;
      readonly grantedTtlSeconds: number;
      readonly header: ResponseHeader;
      readonly expiresAtMs: number;
    },
    dependencies: {
      readonly leases: LeaseCalls;
      /** The gates of another object for the same lease. */
      readonly gates?: SeatGates | undefined;
      readonly stopRenewing: () => void;
      /** It is kept alive, and was not renewed in time. */
      readonly isOver: (expiresAtMs: number) => boolean;
      /** How far the clock that leases count by is ahead of the client's. */
      readonly sleptMs: () => number;
    },
  ) {
    this.id = grant.id;
    this.grantedTtlSeconds = grant.grantedTtlSeconds;
    this.grantedTtlMs = grant.grantedTtlSeconds * 1000;
    this.header = grant.header;
    this.#expiresAtMs = grant.expiresAtMs;
    this.#leases = dependencies.leases;
    this.#gates = dependencies.gates;
    this.#stopRenewing = dependencies.stopRenewing;
    this.#isOver = dependencies.isOver;
    this.#sleptMs = dependencies.sleptMs;
    this.lost = new Promise((resolve) => {
      this.#resolveLost = resolve;
    });
  }

  /** Aborts, with a LeaseLostError as its reason, when the lease is lost: hand it to what depends on it. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** False once it was lost, revoked or released; after a pause of the process or a sleep of the machine already before `signal` aborts. */
  get held(): boolean {
    return this.#held && !this.#isOver(this.#expiresAtMs);
  }

  /**
   * By the client's clock (`performance.now()`): the lease lasts until then at least, whatever happens, unless somebody
   * revokes it. Counted from when the last renewal that was answered had been sent. That clock stands still while the
   * machine sleeps, so a sleep makes this earlier.
   */
  get expiresAtMs(): number {
    return this.#expiresAtMs - this.#sleptMs();
  }

  /** @internal Orders the tasks that use this lease for the same lock or election. */
  get gates(): SeatGates {
    this.#gates ??= new SeatGates(this.id);
    return this.#gates;
  }

  onLost(callback: (error: LeaseLostError) => void): void {
    this.lost.then((error) => invokeCallback(callback, error));
  }

  timeToLive(options?: CallOptions & { readonly keys?: boolean }): Promise<LeaseTimeToLive> {
    return this.#leases.timeToLive(this.id, options);
  }

  /** Renews at once, besides what happens in the background. */
  renew(options?: CallOptions): Promise<LeaseRenewal> {
    return markHandled(this.#leases.keepAliveOnce(this.id, options));
  }

  /** Ends the lease: the keys attached to it are deleted. */
  revoke(options?: CallOptions): Promise<void> {
    this.release();
    return markHandled(this.#revoke(options));
  }

  async #revoke(options: CallOptions | undefined): Promise<void> {
    try {
      await this.#leases.revoke(this.id, options);
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error; // It is gone, which is what was wanted.
    }
  }

  /** Stops renewing; the lease and its keys live on until the TTL is over. */
  release(): void {
    this.#held = false;
    this.#stopRenewing();
    this.#gates?.rejectWaiters();
  }

  /** Revokes. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#held) await this.revoke();
  }

  /** @deprecated Not for programs: use `renew`. */
  noteRenewed(expiresAtMs: number): void {
    this.#expiresAtMs = expiresAtMs;
  }

  /** @deprecated Not for programs: use `release` or `revoke`. */
  noteLost(why: string, cause: unknown): void {
    if (!this.#held) return;
    this.#held = false;
    const error = new LeaseLostError(this.id, why, { cause });
    this.#resolveLost(error);
    this.#abort.abort(error);
  }
}

export function renewal(response: LeaseKeepAliveResponse, header: ResponseHeader): LeaseRenewal {
  return { header, id: response.ID, ttlMs: response.TTL * 1000, ttlSeconds: response.TTL };
}
