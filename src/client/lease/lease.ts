// A lease held by this client. It is renewed in the background until it is released, revoked or
// lost.

import { callAbortController } from "../../base/async/call-signal.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { serializable } from "../../base/encoding/printable.ts";
import type { LeaseKeepAliveResponse } from "../../wire/generated/rpc.ts";
import type { CallOptions } from "../call-options.ts";
import { hasReason, LeaseLostError } from "../errors.ts";
import type { ResponseHeader } from "../kv/results.ts";
import { ContenderGates } from "./contender-gates.ts";

/** The server's acknowledgement of one renewal. */
export interface LeaseRenewal {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The ID of the renewed lease. */
  readonly id: bigint;
  /** The lease's remaining lifetime after the renewal. */
  readonly ttlMs: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds: number;
}

/** The state of a lease on the server, as `timeToLive` returns it. */
export interface LeaseTimeToLive {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The ID of the lease that was queried. */
  readonly id: bigint;
  /** The remaining lifetime. It is negative if the lease does not exist. */
  readonly ttlMs: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds: number;
  /** The full lifetime, which each renewal restores. */
  readonly grantedTtlMs: number;
  /** @deprecated Use `grantedTtlMs`. */
  readonly grantedTtlSeconds: number;
  /** The keys attached to the lease. The list is empty unless the `keys` option was set. */
  readonly keys: readonly Uint8Array[];
}

/** The subset of `Leases` that a `Lease` calls. */
interface LeaseCalls {
  timeToLive(id: bigint, options?: CallOptions): Promise<LeaseTimeToLive>;
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseRenewal>;
  revoke(id: bigint, options?: CallOptions): Promise<unknown>;
}

interface LeaseDependencies {
  readonly leases: LeaseCalls;
  /** True if the application chose the ID, and may therefore grant it again. */
  readonly isIdReusable: boolean;
  /** Gates to share with another `Lease` object that has the same ID. */
  readonly gates?: ContenderGates | undefined;
  readonly stopRenewing: () => void;
  /** Reports whether automatic renewal is enabled and has missed this expiry time. */
  readonly isOver: (expiresAtMs: number) => boolean;
  /**
   * Returns the total time that the machine was suspended, which is how far the lease clock is
   * ahead of the client's clock.
   */
  readonly sleptMs: () => number;
}

/**
 * A lease that this client holds, created with `client.lease`. By default, it is renewed in the
 * background until it is released, revoked or lost.
 */
export class Lease implements AsyncDisposable {
  /** Identifies the lease in the cluster, also for other clients. */
  readonly id: bigint;
  /** The TTL that the server granted, which may be longer than the requested one. */
  readonly grantedTtlMs: number;
  /** @deprecated Use `grantedTtlMs`. */
  readonly grantedTtlSeconds: number;
  /** The header of the response that granted the lease. */
  readonly header: ResponseHeader;
  /**
   * Resolves when the lease is lost. It never resolves if the holder revokes or releases the lease.
   */
  readonly lost: Promise<LeaseLostError>;

  readonly #dependencies: LeaseDependencies;
  readonly #abort = callAbortController();
  readonly #whenLost = withResolvers<LeaseLostError>();
  #held = true;
  #gates: ContenderGates | undefined;
  #expiresAtMs: number;

  /** @internal */
  constructor(
    grant: {
      readonly id: bigint;
      readonly grantedTtlSeconds: number;
      readonly header: ResponseHeader;
      readonly expiresAtMs: number;
    },
    dependencies: LeaseDependencies,
  ) {
    this.id = grant.id;
    this.grantedTtlSeconds = grant.grantedTtlSeconds;
    this.grantedTtlMs = grant.grantedTtlSeconds * 1000;
    this.header = grant.header;
    this.#expiresAtMs = grant.expiresAtMs;
    this.#dependencies = dependencies;
    this.#gates = dependencies.gates;
    this.lost = this.#whenLost.promise;
    serializable(this);
  }

  /**
   * Aborts with a `LeaseLostError` when the lease is lost. Pass it to any work that depends on the
   * lease.
   */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /**
   * False once the lease is lost, revoked or released. After a process pause or a machine suspend,
   * it becomes false even before `signal` aborts.
   */
  get held(): boolean {
    return this.#held && !this.#dependencies.isOver(this.#expiresAtMs);
  }

  /**
   * The time, on the client's clock (`performance.now()`), until which the lease is guaranteed to
   * last unless it is revoked. It is counted from when the last acknowledged renewal was sent.
   *
   * The client's clock stops while the machine is suspended, so a suspend moves this value earlier.
   */
  get expiresAtMs(): number {
    return this.#expiresAtMs - this.#dependencies.sleptMs();
  }

  /** @internal Orders the tasks that use this lease for the same lock or election. */
  get gates(): ContenderGates {
    this.#gates ??= new ContenderGates(this.id);
    return this.#gates;
  }

  /** Calls `callback` once when the lease is lost, even if that has already happened. */
  onLost(callback: (error: LeaseLostError) => void): void {
    this.lost.then((error) => invokeCallback(callback, error));
  }

  /** Asks the server for the lease's remaining lifetime, without renewing it. */
  timeToLive(
    options?: CallOptions & {
      /** Also returns the attached keys that are in the client's namespace. Defaults to false. */
      readonly keys?: boolean;
    },
  ): Promise<LeaseTimeToLive> {
    return this.#dependencies.leases.timeToLive(this.id, options);
  }

  /** Renews the lease immediately, in addition to the background renewals. */
  renew(options?: CallOptions): Promise<LeaseRenewal> {
    return markHandled(this.#dependencies.leases.keepAliveOnce(this.id, options));
  }

  /** Revokes the lease, which deletes the keys attached to it. */
  revoke(options?: CallOptions): Promise<void> {
    this.release();
    return markHandled(this.#revoke(options));
  }

  async #revoke(options: CallOptions | undefined): Promise<void> {
    const { leases, isIdReusable } = this.#dependencies;
    try {
      await leases.revoke(this.id, { repeatable: !isIdReusable, ...options });
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error; // The lease has already ended.
    }
  }

  /** Stops renewing the lease. The lease and its keys remain until the TTL expires. */
  release(): void {
    this.#held = false;
    this.#dependencies.stopRenewing();
    this.#gates?.rejectWaiters();
  }

  /** Revokes the lease if it is still held. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#held) await this.revoke();
  }

  /** @deprecated This method is internal. Use `renew`. */
  noteRenewed(expiresAtMs: number): void {
    this.#expiresAtMs = expiresAtMs;
  }

  /** @deprecated This method is internal. Use `release` or `revoke`. */
  noteLost(why: string, cause: unknown): void {
    if (!this.#held) return;
    this.#held = false;
    const error = new LeaseLostError(this.id, why, { cause });
    this.#whenLost.resolve(error);
    this.#abort.abort(error);
  }
}

export function renewal(response: LeaseKeepAliveResponse, header: ResponseHeader): LeaseRenewal {
  return serializable({
    header,
    id: response.ID,
    ttlMs: response.TTL * 1000,
    ttlSeconds: response.TTL,
  });
}
