// Client for the Lease service, which grants, renews, inspects and revokes leases.

import { AsyncResource } from "node:async_hooks";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { printable, serializable } from "../../base/encoding/printable.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import { Status } from "../../base/status.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import type { LeaseKeepAliveResponse } from "../../wire/generated/rpc.ts";
import type { CallOptions } from "../call-options.ts";
import { callKinds, callRules, clientOptionRules, wholeNumber } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import { hasReason, invalidArgument, PortalError } from "../errors.ts";
import type { Keyspace } from "../kv/keyspace.ts";
import { headerOf, type ResponseHeader } from "../kv/results.ts";
import type { TtlLeases } from "../kv/ttl-leases.ts";
import type { ContenderGates } from "./contender-gates.ts";
import type { KeepAlive } from "./keep-alive.ts";
import { Lease, type LeaseRenewal, type LeaseTimeToLive, renewal } from "./lease.ts";

/** The ID and the renewal of a new lease. */
export interface GrantOptions extends CallOptions {
  /** The ID of the new lease. By default, the server chooses one. */
  readonly id?: bigint;
  /** Whether to renew the lease in the background. Defaults to true. */
  readonly keepAlive?: boolean;
  /** Called after each background renewal that the server acknowledges. */
  readonly onRenewed?: (renewal: LeaseRenewal) => void;
}

/** The options of `client.lease` and `Leases.grant`. */
export interface LeaseOptions extends GrantOptions {
  /** How long the lease lasts without a renewal, rounded up to whole seconds. */
  readonly ttlMs: number;
}

/** The result of `Leases.list`. */
export interface LeaseList {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The IDs of the leases of all clients. */
  readonly ids: readonly bigint[];
}

const grantRules = clientOptionRules<LeaseOptions>("a lease", {
  ...callKinds,
  ttlMs: Kind.number,
  id: wholeNumber,
  keepAlive: Kind.boolean,
  onRenewed: Kind.function,
});
const timeToLiveRules = clientOptionRules("timeToLive", { ...callKinds, keys: Kind.boolean });

/** Grants, renews, inspects and revokes leases, as `client.leases`. */
export class Leases {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["lease"];
  readonly #keyspace: Keyspace;
  readonly #keepAlive: KeepAlive;
  readonly #ttlLeases: TtlLeases | undefined;

  /** @internal */
  constructor(caller: Caller, keyspace: Keyspace, keepAlive: KeepAlive, ttlLeases?: TtlLeases) {
    this.#ttlLeases = ttlLeases;
    this.#caller = caller;
    this.#stubs = caller.transport.lease;
    this.#keyspace = keyspace;
    this.#keepAlive = keepAlive;
  }

  /** @deprecated This method is internal. Use `client.namespace(prefix).leases`. */
  under(keyspace: Keyspace): Leases {
    return new Leases(this.#caller, keyspace, this.#keepAlive, this.#ttlLeases);
  }

  /** Grants a lease and keeps it alive until it is released, revoked or lost. */
  grant(options: LeaseOptions): Promise<Lease>;
  /** @deprecated Use `grant({ ttlMs })`. */
  grant(ttlSeconds: number, options?: GrantOptions): Promise<Lease>;
  async grant(first: LeaseOptions | number, second: GrantOptions = {}): Promise<Lease> {
    if (typeof first !== "object" || first === null)
      return this.#grant(wholeSeconds(first), second);
    const options = grantRules.read(first);
    if (!Number.isFinite(options.ttlMs))
      throw invalidArgument("Cannot grant a lease: ttlMs must be a finite number");
    return this.#grant(leaseSecondsOf(options, 0), options);
  }

  async #grant(TTL: number, options: GrantOptions): Promise<Lease> {
    const response = await this.#caller.unary(
      this.#timed((rpc) => this.#stubs.leaseGrant({ TTL, ID: options.id ?? 0n }, rpc)),
      options.id ? "namedGrant" : "grant",
      options,
      grantRules,
    );
    if (response.error !== "") throw new PortalError(Status.UNKNOWN, response.error);
    const grant = {
      id: response.ID,
      grantedTtlSeconds: response.TTL,
      header: headerOf(response),
    };
    const startedMs = await this.#renewIfLate(response, options);
    if (startedMs !== undefined || !response.isResent || options.id)
      return this.#hold(grant, startedMs ?? response.startedMs, options);
    // The lease has expired while its reply was lost.
    const timeoutMs = Math.max(1, response.deadlineMs - this.#keepAlive.clock.now());
    return this.#grant(TTL, { ...options, timeoutMs });
  }

  /**
   * Starts keeping an existing lease alive. Rejects with the reason "leaseNotFound" if the lease
   * does not exist.
   */
  async keepAlive(
    id: bigint,
    options: CallOptions & Pick<GrantOptions, "onRenewed"> = {},
  ): Promise<Lease> {
    const response = await this.#renew(id, options, grantRules);
    const startedMs = (await this.#renewIfLate(response, options)) ?? response.startedMs;
    const first = renewal(response, headerOf(response));
    invokeCallback(options.onRenewed, first);
    const grant = { id, grantedTtlSeconds: first.ttlSeconds, header: first.header };
    // Two objects for one lease use the same lock keys, so their tasks must wait at the same gates.
    return this.#hold(grant, startedMs, options, this.#keepAlive.handleOf(id)?.gates);
  }

  /** Renews a lease once. Rejects with the reason "leaseNotFound" if the lease does not exist. */
  keepAliveOnce(id: bigint, options: CallOptions = {}): Promise<LeaseRenewal> {
    return markHandled(this.#renew(id, options).then((one) => renewal(one, headerOf(one))));
  }

  /**
   * Adds each attempt's times to its own response, since an earlier attempt may answer first. The copies
   * of a numbered grant share a stamper, and each may get the lease that the first one has started.
   */
  #timed<Response>(call: (rpc: RpcCallOptions) => Promise<Response>) {
    let first: { readonly stamper: unknown; readonly startedMs: number } | undefined;
    return async (rpc: RpcCallOptions): Promise<Timed<Response>> => {
      const [{ stamper }, nowMs] = [rpc, this.#keepAlive.clock.now()];
      const isResent = stamper !== undefined && stamper === first?.stamper;
      if (!first || !isResent) first = { stamper, startedMs: nowMs };
      const { startedMs } = first;
      const deadlineMs = nowMs + (rpc.timeoutMs ?? Number.POSITIVE_INFINITY);
      return { ...(await call(rpc)), startedMs, deadlineMs, isResent };
    };
  }

  /**
   * Returns the time from which a new lease's TTL counts. A call may have spent most of the TTL on
   * connecting or on a paused member. The lease would then count as lost before its first renewal is
   * answered, so it is renewed before the application gets it. Returns undefined if it has expired.
   */
  async #renewIfLate(
    { ID, TTL, startedMs, deadlineMs, isResent }: Timed<LeaseKeepAliveResponse>,
    { keepAlive = true, signal, token }: GrantOptions,
  ): Promise<number | undefined> {
    const [nowMs, ttlMs] = [this.#keepAlive.clock.now(), TTL * 1000];
    const timeoutMs = Math.min(ttlMs, deadlineMs - nowMs);
    if (!(keepAlive || isResent) || nowMs - startedMs < ttlMs / 2 || timeoutMs <= 0)
      return startedMs;
    return this.#renew(ID, { signal, token, timeoutMs } as CallOptions).then(
      (renewed) => renewed.startedMs,
      (error: unknown) => (hasReason(error, "leaseNotFound") ? undefined : startedMs),
    );
  }

  async #renew(
    id: bigint,
    options: CallOptions,
    rules = callRules,
  ): Promise<Timed<LeaseKeepAliveResponse>> {
    const ID = checkedId(id);
    const response = await this.#caller.unary(
      this.#timed(async (rpc) => {
        const stream = this.#stubs.leaseKeepAlive(rpc);
        stream.write({ ID }).catch(() => {}); // The loop below sees the same error.
        for await (const answer of stream) return answer;
        throw new PortalError(Status.UNAVAILABLE, "The keep-alive stream ended without a response");
      }),
      "read", // A renewal is idempotent, so it is safe to retry.
      options,
      rules,
    );
    if (response.TTL <= 0) {
      throw new PortalError(EtcdErrors.leaseNotFound.code, EtcdErrors.leaseNotFound.message);
    }
    return response;
  }

  /** Ends a lease immediately, which deletes the keys attached to it. */
  revoke(id: bigint, options: CallOptions = {}): Promise<ResponseHeader> {
    return markHandled(this.#revoke(id, options));
  }

  async #revoke(id: bigint, options: CallOptions): Promise<ResponseHeader> {
    const ID = checkedId(id);
    this.#ttlLeases?.forget(ID);
    const access = { kind: "write", heldSince: options?.heldSince } as const;
    const response = await this.#caller.inOrder(access, (turn) =>
      this.#caller.write(this.#stubs.leaseRevoke, { ID }, options, callRules, turn),
    );
    return headerOf(response);
  }

  /** Asks the server for the lease's remaining lifetime, without renewing it. */
  async timeToLive(
    id: bigint,
    options: CallOptions & {
      /** Also returns the attached keys that are in the client's namespace. Defaults to false. */
      readonly keys?: boolean;
    } = {},
  ): Promise<LeaseTimeToLive> {
    const request = { ID: checkedId(id), keys: options.keys ?? false };
    const response = await this.#caller.read(
      this.#stubs.leaseTimeToLive,
      request,
      options,
      timeToLiveRules,
    );
    return printable({
      header: headerOf(response),
      id: response.ID,
      ttlMs: response.TTL * 1000,
      grantedTtlMs: response.grantedTTL * 1000,
      ttlSeconds: response.TTL,
      grantedTtlSeconds: response.grantedTTL,
      keys: this.#keyspace.strip(response.keys),
    });
  }

  /** Returns the IDs of all leases in the cluster, regardless of the namespace. */
  async list(options: CallOptions = {}): Promise<LeaseList> {
    const response = await this.#caller.read(this.#stubs.leaseLeases, {}, options);
    return serializable({
      header: headerOf(response),
      ids: response.leases.map((lease) => lease.ID),
    });
  }

  /** @deprecated Use `Client.close`, or `release` of each lease. */
  close(): Promise<void> {
    return this.#keepAlive.close();
  }

  #hold(
    grant: { id: bigint; grantedTtlSeconds: number; header: ResponseHeader },
    requestedAtMs: number,
    options: GrantOptions,
    gates?: ContenderGates,
  ): Lease {
    const expiresAtMs = requestedAtMs + grant.grantedTtlSeconds * 1000;
    const { keepAlive: isKeptAlive = true } = options;
    const { clock } = this.#keepAlive;
    const lease: Lease = new Lease(
      { ...grant, expiresAtMs },
      {
        leases: this,
        isIdReusable: Boolean(options.id),
        gates,
        stopRenewing: () => this.#keepAlive.remove(grant.id),
        isOver: (endMs) => isKeptAlive && clock.now() >= endMs,
        sleptMs: () => Math.max(0, Math.round(clock.now() - this.#caller.clock.now())),
      },
    );
    if (isKeptAlive && !this.#caller.closed) {
      const notifyRenewed = AsyncResource.bind((one: LeaseRenewal) =>
        invokeCallback(options.onRenewed, one),
      );
      this.#keepAlive.add(
        {
          id: grant.id,
          handle: lease,
          onRenewed: (response, renewedUntilMs) => {
            lease.noteRenewed(renewedUntilMs);
            notifyRenewed(renewal(response, headerOf(response)));
          },
          onLost: (why, cause) => lease.noteLost(why, cause),
        },
        grant.grantedTtlSeconds,
        requestedAtMs,
      );
    }
    return lease;
  }
}

/** A response with the start and the deadline of its attempt, on the clock for leases. */
type Timed<Response> = Response & {
  readonly startedMs: number;
  readonly deadlineMs: number;
  readonly isResent: boolean;
};

/**
 * Rounds a TTL up to the whole seconds that the store uses. Throws for a non-numeric TTL, which
 * would otherwise get the shortest possible lease.
 */
function wholeSeconds(ttlSeconds: number): number {
  const seconds = Math.ceil(Number(String(ttlSeconds)));
  if (Number.isSafeInteger(seconds)) return seconds;
  const text = `Cannot grant a lease for ${ttlSeconds} seconds: the TTL must be a number`;
  throw invalidArgument(text);
}

/** Validates a lease ID. A request without one would silently refer to lease 0. */
function checkedId(id: bigint): bigint {
  if (["bigint", "number", "string"].includes(typeof id)) return id;
  throw invalidArgument(
    `Cannot use ${typeName(id)} as a lease id: pass the lease's id as a bigint`,
  );
}
