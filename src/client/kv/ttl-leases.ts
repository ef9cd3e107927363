// Provides the leases behind `ttlMs`, so that their number grows with the keys and not with the
// writes. A lease is renewed only once, if its write has waited for a noticeable part of the TTL.
//
// Invariant: a key never expires early. A lease is reused only if it lasts for the whole TTL, counted
// from before its grant was sent, and it is revoked only if the server reports that it has no keys.
//
// On Portal, the client chooses the lease's ID and sends the write right behind the grant. Their numbers
// keep the order, so they share a round trip and a sync. The ID has 62 random bits, because a write that
// met another client's lease of that ID would attach to it.
//
// A key normally has a lease of its own, because a program may renew or revoke a key's lease. The
// first lease has the exact TTL. If the key is soon written again, the next one is longer by a small
// slack, and serves the writes during that time. With `sharesLease`, all keys that expire within the
// slack use one lease, as in Kubernetes.
//
// A key that moves to a new lease or is deleted leaves an empty one behind. Every few grants, the
// client checks its oldest leases and revokes them until it finds one that is in use. That bounds the
// empty leases by a small multiple of the others, and needs no timer.
//
// A short-lived process, such as a cron job, exits before that. A client's first few keys therefore
// get a single-use lease, which has a marked ID and is never attached again. The next client that
// starts by writing such a key revokes that lease. It cannot revoke any other, because the lease's
// client could attach a key between the check and the revocation.

import { latin1 } from "../../base/bytes.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import { nodeCrypto } from "../../io/node-modules.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import type { CallOptions } from "../call-options.ts";
import type { Caller, TimeLimit } from "../connection/caller.ts";
import { SequencedWrite } from "../connection/write-sequence.ts";
import { hasReason, isFinalFailure } from "../errors.ts";

export interface Expiry {
  readonly ttlMs: number;
  /** Identifies the key, or the namespace if `isShared`. */
  readonly owner: string;
  readonly isShared: boolean;
  /** One of the written keys, with the namespace's prefix. */
  readonly key: Uint8Array;
}

type Renew = (id: bigint, options: CallOptions) => Promise<unknown>;

type GrantKind = "any" | "new" | "single-use";

interface Grant {
  /** The call and its latest request, until the lease has been granted. */
  answer: Promise<{ readonly ID: bigint }> | undefined;
  request: RpcCallOptions | undefined;
  /** The ID that the client has chosen or the server has returned, or 0. */
  id: bigint;
  readonly token: string | undefined;
  readonly ttlMs: number;
  /** The time before the grant was sent, on both clocks. */
  readonly steadyMs: number;
  readonly wallMs: number;
  /** The lease's age when it was last used. */
  usedAtAgeMs: number;
  uses: number;
  /** The writes that may still attach a key. */
  unanswered: number;
  /** The store revision of the latest write. */
  revision: number;
  /** False if the grant has failed, or the lease may not be used again. */
  isOpen: boolean;
}

/** etcd checks the permissions for all of a lease's keys on each put, and deletes them at once. */
const maxSharedUses = 1_000;
const maxOwners = 20_000;
const maxOwnerLength = 1_024;
/** A lease that ends within this time is not worth revoking. */
const minRevokedTtlMs = 60_000;
const sweep = { maxLeases: 100_000, minLeases: 16, everyGrants: 4, maxSteps: 64 };
/** The mark is the upper half of the ID. The clean-up delays the write's result, so it is limited. */
const singleUse = { mark: 0x7074746cn, maxKeys: 8, timeoutMs: 1_000 };

export class TtlLeases {
  readonly #caller: Caller;
  readonly #renew: Renew | undefined;
  /** The latest lease of each owner, and the leases by ID. When the map is full, it is cleared. */
  readonly #latest = new Map<string | bigint, Grant>();
  /** The leases to check, oldest first. Those that do not fit are left to expire. */
  readonly #granted = new BoundedQueue<Grant>(sweep.maxLeases);
  readonly #firstKeys = new Set<string>();
  /** One call of the generator costs a tenth of a write, so it fills many IDs at once. */
  readonly #randomIds = new BigUint64Array(64);
  #chosenIds = 0;
  #grants = 0;

  constructor(caller: Caller, renew?: Renew) {
    this.#renew = renew;
    this.#caller = caller;
  }

  /**
   * Runs `write` with a lease for each expiry. If a lease turns out to be gone or unusable, it runs
   * `write` once more with new ones. An infinite TTL needs no lease. If `write` may leave out a lease
   * whose refusal the caller must learn, `awaitsGrants` must be set.
   */
  attach<Result extends { readonly revision: number }>(
    expiries: readonly Expiry[],
    remaining: TimeLimit,
    write: (idOf: (expiry: Expiry) => bigint) => Promise<Result>,
    awaitsGrants = false,
  ): Promise<Result> {
    const finite = expiries.filter(({ ttlMs }) => Number.isFinite(ttlMs));
    if (finite.length === 0) return write(() => 0n);
    if (finite.length === 1)
      return this.#attach(finite, remaining, awaitsGrants, ([id = 0n]) =>
        write(({ ttlMs }) => (Number.isFinite(ttlMs) ? id : 0n)),
      );
    finite.sort((one, other) => one.ttlMs - other.ttlMs);
    const distinct = new Map(finite.map((expiry) => [nameOf(expiry), expiry]));
    return this.#attach([...distinct.values()], remaining, awaitsGrants, (ids) => {
      const byName = new Map([...distinct.keys()].map((name, at) => [name, ids[at]]));
      return write((expiry) => byName.get(nameOf(expiry)) ?? 0n);
    });
  }

  async #attach<Result extends { readonly revision: number }>(
    distinct: readonly Expiry[],
    remaining: TimeLimit,
    awaitsGrants: boolean,
    write: (ids: readonly bigint[]) => Promise<Result>,
  ): Promise<Result> {
    const formerIds = distinct.map(
      (expiry) => this.#isFirstWrite(expiry) && this.#leaseOf(expiry.key, remaining()),
    );
    for (let isLast = false; ; isLast = true) {
      const options = remaining();
      const grants = distinct.map((expiry, at) => {
        if (isLast || !formerIds[at])
          return this.#grantFor(expiry, options, isLast ? "new" : "any");
        const own = { ...expiry, isShared: false, owner: latin1(expiry.key) };
        return this.#grantFor(own, options, "single-use");
      });
      const reused = grants.filter((grant) => grant.uses++ > 0);
      let isSent = false;
      for (const grant of grants) grant.unanswered++;
      try {
        // Another call's grant may still be cancelled, and a second try could come too late for its place.
        if (!grants.every(awaitsGrants || reused[0] ? isGranted : mayBeFollowed))
          await this.#waitFor(grants, reused[0], options);
        const ids = grants.map(({ id }) => id);
        const former = formerIds.some(Boolean) ? await Promise.all(formerIds) : [];
        isSent = true;
        const result = await write(ids);
        for (const [at, grant] of grants.entries()) {
          const { ttlMs } = distinct[at] as Expiry;
          const lostMs = ttlMs - (grant.ttlMs - this.#ageMsOf(grant));
          if (lostMs > Math.max(1_000, ttlMs / 20)) void this.#renew?.(ids[at] as bigint, options);
          grant.revision = Math.max(grant.revision, result.revision);
          grant.unanswered--;
        }
        for (const id of former) {
          if (!id || id >> 32n !== singleUse.mark) continue;
          const limits = { ...options, timeoutMs: singleUse.timeoutMs };
          await this.#revokeIfEmpty(id, result.revision, limits).catch(() => {});
        }
        return result;
      } catch (error) {
        if (!isSent || isFinalFailure(error)) for (const grant of grants) grant.unanswered--;
        // A put also needs permission for the other keys of its lease.
        const isUnusable = reused[0] && (!isSent || hasReason(error, "permissionDenied"));
        const needsAnother = hasReason(error, "leaseNotFound") || hasReason(error, "leaseExists");
        if (isLast || !(isUnusable || needsAnother)) throw error;
        for (const grant of grants) grant.isOpen = false;
      }
    }
  }

  /** A write that reuses a lease has a time limit of its own, apart from that of the lease's first user. */
  #waitFor(
    grants: Grant[],
    reused: Grant | undefined,
    options: ReturnType<TimeLimit>,
  ): Promise<unknown> {
    const granted = () => Promise.all(grants.map(({ answer }) => answer));
    return reused ? this.#caller.waitFor("a lease", options, granted) : granted();
  }

  /** Stops reusing a lease that the application revokes, so that the next write needs no retry. */
  forget(id: bigint): void {
    const grant = this.#latest.get(id);
    if (grant) grant.isOpen = false;
  }

  #isFirstWrite({ key, ttlMs }: Expiry): boolean {
    const { size } = this.#firstKeys;
    if (size >= singleUse.maxKeys || ttlMs <= minRevokedTtlMs) return false;
    return this.#firstKeys.add(latin1(key)).size > size;
  }

  /**
   * Resolves to 0 if the key has no lease, or if this client cannot read it. It reads the value too,
   * because etcd 3.7 omits the lease with `keysOnly`.
   */
  #leaseOf(key: Uint8Array, options: CallOptions): Promise<bigint> {
    return this.#caller.read(this.#caller.transport.kv.range, { key }, options).then(
      ({ kvs }) => kvs[0]?.lease ?? 0n,
      () => 0n,
    );
  }

  #grantFor({ ttlMs, owner, isShared }: Expiry, options: CallOptions, kind: GrantKind): Grant {
    const { clock, transport } = this.#caller;
    const slackMs = 1_000 * Math.max(1, Math.min(60, Math.floor(ttlMs / 20_000)));
    const period = isShared ? `${slackMs}/${Math.floor((clock.now() + ttlMs) / slackMs)}` : "";
    const name = `${options.token} ${period} ${owner}`;
    const wholeMs = 1_000 * Math.ceil(ttlMs / 1_000);
    const latest = this.#latest.get(name);
    let isBusy = isShared;
    if (latest) {
      const ageMs = this.#ageMsOf(latest);
      const leftMs = latest.ttlMs - ageMs;
      const isSimilar = Math.abs(leftMs - ttlMs) < 2 * slackMs;
      isBusy ||= isSimilar && ageMs - latest.usedAtAgeMs < slackMs / 2;
      latest.usedAtAgeMs = ageMs;
      const hasRoom = latest.isOpen && !(isShared && latest.uses >= maxSharedUses);
      if (kind === "any" && hasRoom && leftMs >= ttlMs && leftMs <= wholeMs + slackMs)
        return latest;
    }
    const TTL = Math.min((wholeMs + (isBusy ? slackMs : 0)) / 1_000, Number.MAX_SAFE_INTEGER);
    const ID = this.#chooseId(kind);
    const grant: Grant = {
      id: ID,
      request: undefined,
      steadyMs: clock.now(),
      wallMs: clock.wallNow(),
      ttlMs: TTL * 1_000,
      token: options.token,
      usedAtAgeMs: 0,
      uses: 0,
      unanswered: 0,
      revision: 0,
      isOpen: kind !== "single-use",
      answer: undefined,
    };
    const send = (rpc: RpcCallOptions) => {
      grant.request = rpc;
      return transport.lease.leaseGrant({ TTL, ID }, rpc);
    };
    grant.answer = this.#caller.unary(send, "grant", options);
    if (this.#latest.size >= 2 * maxOwners) this.#latest.clear();
    if (owner.length <= maxOwnerLength) this.#latest.set(name, grant);
    grant.answer.then(
      ({ ID }) => this.#track(ID, grant),
      () => {
        grant.isOpen = false;
      },
    );
    return grant;
  }

  /** With 0, the server chooses. A second try thus waits for its grant, and reports the grant's error. */
  #chooseId(kind: GrantKind): bigint {
    const { random, transport } = this.#caller;
    if (kind === "single-use")
      return (singleUse.mark << 32n) + BigInt(Math.floor(random() * 2 ** 32));
    if (kind === "new" || !transport.keepsOrder?.()) return 0n;
    // The client's `random` could share its seed with another process.
    const at = this.#chosenIds++ % this.#randomIds.length;
    if (at === 0) nodeCrypto().randomFillSync(this.#randomIds);
    return ((this.#randomIds[at] as bigint) >> 2n) + 1n;
  }

  /** The monotonic clock stops while the machine is suspended, and the wall clock can be set back. */
  #ageMsOf({ steadyMs, wallMs }: Grant): number {
    const { clock } = this.#caller;
    return Math.max(clock.now() - steadyMs, clock.wallNow() - wallMs);
  }

  #track(id: bigint, grant: Grant): void {
    grant.id = id;
    grant.answer = grant.request = undefined;
    this.#latest.set(id, grant);
    if (grant.ttlMs <= minRevokedTtlMs) return;
    this.#granted.push(grant);
    if (++this.#grants % sweep.everyGrants === 0) void this.#sweep();
  }

  async #sweep(): Promise<void> {
    for (let step = 0; step < sweep.maxSteps && this.#granted.length > sweep.minLeases; step++) {
      const oldest = this.#granted.shift() as Grant;
      // A lease that cannot be checked now is checked again later.
      if (await this.#discard(oldest).catch(() => false)) continue;
      return void this.#granted.push(oldest);
    }
  }

  /** Resolves to true if the lease is about to expire, or was empty and has been revoked. */
  async #discard(grant: Grant): Promise<boolean> {
    if (grant.ttlMs - this.#ageMsOf(grant) <= minRevokedTtlMs) return true;
    if (grant.unanswered > 0) return false;
    const { uses, token, revision } = grant;
    return this.#revokeIfEmpty(grant.id, revision, token === undefined ? {} : { token }, () => {
      if (grant.uses === uses) grant.isOpen = false;
      return grant.uses === uses;
    });
  }

  /**
   * Revokes a lease that has no keys at `minRevision` or later, unless `close` returns false.
   * Resolves to true if the lease is gone.
   */
  async #revokeIfEmpty(
    ID: bigint,
    minRevision: number,
    options: CallOptions,
    close = () => true,
  ): Promise<boolean> {
    const { leaseTimeToLive, leaseRevoke } = this.#caller.transport.lease;
    const { keys, header } = await this.#caller.read(leaseTimeToLive, { ID, keys: true }, options);
    // A deposed leader of etcd can answer from a state that lacks the latest write.
    if (keys.length > 0 || (header?.revision ?? 0) < minRevision || !close()) return false;
    await this.#caller.read(leaseRevoke, { ID }, options).catch((error: unknown) => {
      if (!hasReason(error, "leaseNotFound")) throw error;
    });
    return true;
  }
}

function isGranted({ answer }: Grant): boolean {
  return answer === undefined;
}

/** Reports whether a write that is sent now will find the lease, unless the grant fails. */
function mayBeFollowed({ answer, request, id }: Grant): boolean {
  const copy = request?.stamper;
  if (answer === undefined) return true;
  return id !== 0n && copy instanceof SequencedWrite && copy.isUnsettled && copy.isInFlight;
}

/** The expiries of one write that have the same name use the lease of the longest. */
function nameOf({ ttlMs, owner }: Expiry): string {
  return `${Math.ceil(ttlMs / 1_000)} ${owner}`;
}
