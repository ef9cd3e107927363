// Acquires locks and election leadership for the client, using the `KeyQueue` recipe. It provides
// the lease, applies the caller's timeout and signal, and removes the contender's key if the
// acquisition fails.

import { anySignal } from "../../base/async/abort.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { latin1 } from "../../base/bytes.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import type { ResponseHeader } from "../../wire/generated/rpc.ts";
import { toBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import {
  ClosedError,
  cancelled,
  cleanUpQuietly,
  hasReason,
  invalidArgument,
  isCompacted,
  LeaseLostError,
  timedOut,
} from "../errors.ts";
import {
  type Contender,
  KeyQueue,
  leave,
  proclaim,
  type QueueStore,
  sessionTtlSeconds,
} from "../key-queue/key-queue.ts";
import { Keyspace } from "../kv/keyspace.ts";
import type { KvDependencies } from "../kv/update.ts";
import { ContenderGates } from "../lease/contender-gates.ts";
import type { Lease } from "../lease/lease.ts";
import type { Leases } from "../lease/leases.ts";
import type { WatchMultiplexer } from "../watch/watch-multiplexer.ts";
import { Watcher } from "../watch/watcher.ts";
import type { TurnDependencies } from "./turn.ts";

/** The lease of a lock, and the limits on waiting for it. */
export interface LockOptions {
  /**
   * The lease to attach the lock to. Tasks that share a lease take the lock one after another, so a task that asks again
   * for a lock that it holds waits for itself. Default: a new lease, which is revoked when the lock is released.
   */
  readonly lease?: Lease;
  /**
   * The TTL of the lease that the lock creates when `lease` is not set, rounded up to whole
   * seconds. Defaults to 60,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
  /**
   * Maximum time to wait before failing with DEADLINE_EXCEEDED. By default, or with 0, there is no
   * limit.
   */
  readonly timeoutMs?: number;
  /** Aborting this signal stops the wait with CANCELLED. */
  readonly signal?: AbortSignal;
}

export interface QueuesDependencies extends KvDependencies {
  readonly multiplexer: WatchMultiplexer;
  readonly leases: Leases;
}

interface AcquireRequest {
  readonly name: string;
  readonly value?: Uint8Array;
  readonly waits: boolean;
}

const lockRules = clientOptionRules<LockOptions>("a lock or a campaign", {
  lease: { wanted: "a Lease", accepts: (value) => typeof (value as Lease).id === "bigint" },
  ttlMs: Kind.number,
  ttlSeconds: Kind.any,
  timeoutMs: callKinds.timeoutMs,
  signal: Kind.signal,
});

export class Queues {
  readonly keyspace: Keyspace;
  readonly #shared: QueuesDependencies;

  constructor(keyspace: Keyspace, shared: QueuesDependencies) {
    this.keyspace = keyspace;
    this.#shared = shared;
  }

  /** Returns the queue of this name. The keys that it reports include the client's namespace. */
  named(name: string, options: CallOptions): KeyQueue {
    return new KeyQueue(this.#fullName(name), this.#store(options));
  }

  /**
   * Resolves when the contender reaches the head of the queue. If `waits` is false and another
   * contender is ahead, it resolves to undefined.
   */
  acquire(
    request: AcquireRequest & { readonly waits: true },
    options?: LockOptions,
  ): Promise<TurnDependencies>;
  acquire(request: AcquireRequest, options?: LockOptions): Promise<TurnDependencies | undefined>;
  async acquire(
    request: AcquireRequest,
    rawOptions: LockOptions = {},
  ): Promise<TurnDependencies | undefined> {
    const options = lockRules.read(rawOptions);
    const timeout = new AbortController();
    const limitMs = Math.max(0, options.timeoutMs || Number.POSITIVE_INFINITY);
    const timer = Number.isFinite(limitMs)
      ? this.#shared.caller.clock.setTimer(limitMs, () => timeout.abort())
      : undefined;
    const { signal, dispose } = anySignal([timeout.signal, options.signal]);
    try {
      if (signal.aborted) throw cancelled(signal);
      const ttlMs = 1000 * leaseSecondsOf(options, sessionTtlSeconds);
      const lease = options.lease ?? (await this.#shared.leases.grant({ ttlMs, signal }));
      return await this.#acquireWithLease(lease, lease !== options.lease, request, signal);
    } catch (error) {
      throw timeout.signal.aborted && hasReason(error, "canceled")
        ? timedOut(`while waiting for ${request.name}`)
        : error;
    } finally {
      timer?.cancel();
      dispose();
    }
  }

  async #acquireWithLease(
    lease: Lease,
    ownsLease: boolean,
    { name, value, waits }: AcquireRequest,
    cancelSignal: AbortSignal,
  ): Promise<TurnDependencies | undefined> {
    // JavaScript callers can pass any object that has an id as the lease.
    const gates = lease.gates ?? new ContenderGates(lease.id);
    let gate = "";
    let admitNext: (() => void) | undefined;
    let entered: Contender | undefined;
    let heldSince: number | undefined;
    const release = async () => {
      try {
        if (ownsLease) await lease.revoke({ heldSince });
        else if (entered) await leave(this.#store({ heldSince }), entered);
      } catch (error) {
        if (entered && admitNext) gates.abandoned.set(gate, entered);
        throw error;
      } finally {
        admitNext?.();
        admitNext = undefined;
      }
    };
    const { caller } = this.#shared;
    const { signal, dispose } = anySignal([lease.signal, cancelSignal, caller.closeSignal]);
    try {
      gate = latin1(this.#fullName(name));
      if (!waits && gates.isBusy(gate)) return undefined;
      admitNext = await gates.pass(gate, lease, signal);
      const abandoned = gates.abandoned.get(gate);
      if (abandoned) await leave(this.#store({ signal }), abandoned);
      gates.abandoned.delete(gate);
      // With a caller's lease, this request is not cancellable. If it were abandoned but still
      // created the key, that key would block the queue for as long as the lease lives.
      let isResent = false;
      const onResend = () => {
        isResent = true;
      };
      const queue = this.named(name, ownsLease ? { signal } : { onResend });
      const contender = await queue.enter(lease.id, value);
      entered = contender;
      if (isResent && lease.gates) inRootContext(() => void this.#sweep(lease, gate, contender));
      if (contender.isNew && signal.aborted) throw cancelled(signal);
      if (!contender.isFirst && !waits) return release().then(() => undefined);
      const key = `${name}/${lease.id.toString(16)}`;
      const header = await this.named(name, { signal }).untilFirst(contender);
      if (header === undefined) throw new LeaseLostError(lease.id, `its key ${key} was deleted`);
      heldSince = caller.order.position;
      const proclaimer = new Proclaimer(contender, contender.header.revision);
      const setValue = (newValue: Uint8Array, options: CallOptions) =>
        proclaimer.proclaim(this.#store(options), newValue);
      return { key, revision: contender.revision, header, lease, release, setValue };
    } catch (error) {
      await cleanUpQuietly(release);
      if (lease.signal.aborted) throw lease.signal.reason;
      throw caller.closed && hasReason(error, "canceled") ? new ClosedError("Client") : error;
    } finally {
      dispose();
    }
  }

  /**
   * Deletes the lease's key whenever it is created without a task that owns it. A silent member may
   * execute its copy of a repeated `enter` after the lock was released, and that key would block the
   * queue for as long as the lease lives.
   */
  async #sweep(lease: Lease, gate: string, contender: Contender): Promise<void> {
    const { gates } = lease;
    if (gates.swept.has(gate)) return;
    gates.swept.add(gate);
    const { signal, dispose } = anySignal([lease.signal, gates.ended]);
    const store = this.#store({ signal });
    try {
      for await (const { kv } of store.changes({ key: contender.key }, contender.revision + 1)) {
        if (kv.version !== 1) continue;
        // If a task owns the key, it has deleted the key by the time it admits this one.
        const admitNext = await gates.pass(gate, lease, signal);
        const stray = { ...contender, revision: kv.createRevision };
        await leave(store, stray).catch(() => gates.abandoned.set(gate, stray));
        admitNext();
      }
    } catch {
      // The lease has ended or the client was closed, so the key will be deleted with the lease.
    } finally {
      gates.swept.delete(gate);
      dispose();
    }
  }

  /** Refuses values such as undefined or objects, because unrelated callers would all share the lock "[object Object]". */
  #fullName(name: string): Uint8Array {
    if (!["string", "number", "bigint"].includes(typeof name)) {
      throw invalidArgument(
        `Cannot use ${typeName(name)} as the name of a lock or an election: pass a string`,
      );
    }
    return this.keyspace.key(toBytes(`${name}`));
  }

  #store(options: CallOptions): QueueStore {
    const { caller, multiplexer } = this.#shared;
    const { kv } = caller.transport;
    const { signal, heldSince } = options;
    return {
      range: (request) => caller.read(kv.range, request, options),
      // Each transaction compares the contender's key, which defeats a late copy. `#sweep` covers a key
      // that is missing again while its lease lives.
      txn: (request) =>
        caller.inOrder({ kind: "write", heldSince }, (turn) =>
          caller.write(kv.txn, request, { ...options, repeatable: true }, undefined, turn),
        ),
      async *changes({ key, rangeEnd }, startRevision) {
        const watcher = new Watcher(
          rangeEnd ? { from: key, to: rangeEnd } : key,
          { startRevision, ...(signal && { signal }) },
          { multiplexer, keyspace: new Keyspace() },
        );
        try {
          for await (const { header, events } of watcher.batches()) {
            for (const { type, kv } of events) yield { header, kv, isDelete: type === "delete" };
          }
        } catch (error) {
          if (!isCompacted(error)) throw error;
        }
      },
    };
  }
}

/**
 * Publishes a leader's values in order. Each write requires that the key has not changed since the
 * previous one, so an attempt that a silent member executes late cannot restore an older value.
 */
class Proclaimer {
  readonly #contender: Contender;
  readonly #queue = new SerialQueue();
  /** The store's revision when the key was last written or read. */
  #seenRevision: number;

  constructor(contender: Contender, seenRevision: number) {
    this.#contender = contender;
    this.#seenRevision = seenRevision;
  }

  /** Sets the key's value. Resolves to undefined if the contender has lost its place. */
  proclaim(store: QueueStore, value: Uint8Array): Promise<ResponseHeader | undefined> {
    const { key, revision } = this.#contender;
    return this.#queue.run(async () => {
      for (;;) {
        const header = await proclaim(store, this.#contender, value, this.#seenRevision);
        if (header !== undefined) {
          this.#seenRevision = header.revision;
          return header;
        }
        // The key is gone, or an earlier attempt has changed it without being acknowledged.
        const [kv] = (await store.range({ key, keysOnly: true })).kvs;
        if (kv?.createRevision !== revision) return undefined;
        this.#seenRevision = kv.modRevision;
      }
    });
  }
}
