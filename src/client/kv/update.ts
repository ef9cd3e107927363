// Defines `update`: its options, and the conversion of a call into a place in an `UpdateBatch`.

import { captureContext } from "../../base/async/call-context.ts";
import { latin1 } from "../../base/bytes.ts";
import type { TransientMap } from "../../base/collections/transient.ts";
import { insteadOf, Kind, withoutNullish } from "../../base/options/option-rules.ts";
import { ttlKind } from "../../base/options/ttl.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import { invalidArgument } from "../errors.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Pairs } from "./swap.ts";
import type { TxnDependencies } from "./txn.ts";
import { UpdateBatch } from "./update-batch.ts";
import { type Changes, UpdateCall } from "./update-call.ts";

/** Return this from the function of `update` to delete the key. */
export const deleteKey: unique symbol = Symbol.for("portal-kv.deleteKey");

/** A key's new value, `deleteKey`, or undefined to leave the key as it is. */
export type Change<Value> = Value | typeof deleteKey | undefined;

/** Computes a change to a key, which is undefined if it is missing. It may run several times. */
export type Updater<Read, Written> = (
  current: Read | undefined,
) => Change<Written> | PromiseLike<Change<Written>>;

/** Computes one change for each key, or undefined to change none. It may run several times. */
export type MultiUpdater<Read, Written> = (
  current: readonly (Read | undefined)[],
) => readonly Change<Written>[] | undefined | PromiseLike<readonly Change<Written>[] | undefined>;

/** Limits the attempts of an atomic update, and sets the expiry of the keys that it writes. */
export interface UpdateOptions
  extends Pick<CallOptions, "signal" | "timeoutMs" | "deadline" | "token"> {
  /** How often to run the function before failing with the reason "aborted". Defaults to 100. */
  readonly maxAttempts?: number;
  /**
   * A new time to live for the written keys, as in `put`. `Infinity` makes them permanent. By
   * default, each key keeps its lease.
   */
  readonly ttlMs?: number;
  /** A time to live for the keys that the update creates. Existing keys keep their lease. */
  readonly initialTtlMs?: number;
  /** Lets the keys share a lease with other keys, as in `put`. */
  readonly sharesLease?: boolean;
  /**
   * @internal What the keys probably hold, which saves the first read. A wrong guess only costs a
   * conflict.
   */
  readonly guess?: Pairs | undefined;
  /** @internal Runs the function again if its write may have been applied, but can no longer be. */
  readonly mayApplyTwice?: boolean;
  /** @internal Returns true if the lease that a key has for one value also suits the next, despite `ttlMs`. */
  readonly keepsLease?: (before: Uint8Array, after: Uint8Array) => boolean;
}

/** The outcome of `update` or `updateAll`. */
export interface UpdateResult<Current> {
  /** True if the update wrote or deleted a key. */
  readonly changed: boolean;
  /** The state after the update, in the form that its function receives. */
  readonly current: Current;
  /**
   * The store revision that includes this update. A later update of the same write may have replaced the
   * state at that revision, so guard a save with the pair's `modRevision` instead.
   */
  readonly revision: number;
}

/** The state that all namespaces of a client share. */
export interface KvDependencies extends TxnDependencies {
  /** The latest batch of each list of keys that has unfinished updates. */
  readonly updateBatches: TransientMap<string, UpdateBatch>;
}

const { signal, timeoutMs, deadline, token } = callKinds;
const rules = clientOptionRules<UpdateOptions>(
  "update",
  {
    signal,
    timeoutMs,
    deadline,
    token,
    maxAttempts: Kind.count,
    ttlMs: { ...ttlKind, isExact: true },
    initialTtlMs: { ...ttlKind, isExact: true },
    sharesLease: Kind.boolean,
    guess: { ...Kind.any, isInternal: true },
    mayApplyTwice: { ...Kind.boolean, isInternal: true },
    keepsLease: { ...Kind.function, isInternal: true },
  },
  { ttl: insteadOf("ttlMs"), lease: insteadOf("ttlMs", "use ttlMs, or a transaction") },
);

/** @internal Implements `Kv.updateAll`. */
export async function updateKeys(
  givenKeys: readonly Bytes[],
  updater: MultiUpdater<KeyValue, Bytes>,
  options: UpdateOptions,
  keyspace: Keyspace,
  { caller, ttlLeases, updateBatches }: KvDependencies,
): Promise<UpdateResult<Pairs>> {
  const keys = distinctKeys(givenKeys);
  const read = withoutNullish(rules.read(options));
  const { maxAttempts = 100, sharesLease: isShared = false, mayApplyTwice = false } = read;
  const { signal, token, guess, keepsLease } = read;
  const { timeoutMs } = caller.shareTimeLimit(read)();
  const prefix = latin1(keyspace.prefix);
  // No key contains the separator, because it is not a latin1 character.
  const names = keys.map((key) => prefix + latin1(key)).join("\u0100");
  const name = `${token === undefined ? "" : JSON.stringify(token)} ${prefix.length} ${names}`;
  const owner = isShared ? prefix : names;
  const expiryOf = (ttlMs: number | undefined) =>
    ttlMs ? { ttlMs, owner, isShared, key: keyspace.key(keys[0] ?? toBytes("")) } : undefined;
  const [expiry, initialExpiry] = [expiryOf(read.ttlMs), expiryOf(read.initialTtlMs)];
  const enqueue = (call: UpdateCall) => {
    const latest = updateBatches.get(name);
    if (latest && caller.order.share(latest.turn)) return latest.add(call);
    const writes = keys.map((key) => ({ key: keyspace.key(key) }));
    const turn = caller.order.enter({ kind: "update", writes });
    const onEmpty = (): unknown => updateBatches.get(name) === batch && updateBatches.delete(name);
    const dependencies = { caller, ttlLeases, keyspace, turn, onEmpty };
    const batch = new UpdateBatch({ keys, token, guess }, dependencies);
    updateBatches.set(name, batch);
    batch.add(call);
  };
  // The batch runs the function, which must see its own caller's AsyncLocalStorage.
  const inContext = captureContext();
  const toChanges = (changes: Awaited<ReturnType<typeof updater>>): Changes => {
    checkChanges(changes, keys.length);
    return (changes ?? []).map((one) =>
      one === deleteKey ? null : one === undefined ? one : toBytes(one),
    );
  };
  const run = (pairs: Pairs) =>
    whenResolved(
      inContext(() => updater(pairs)),
      toChanges,
    );
  const call = {
    run,
    enqueue,
    expiry,
    initialExpiry,
    maxAttempts,
    mayApplyTwice,
    keepsLease,
    signal,
  };
  return await new UpdateCall(call, timeoutMs, caller).result.promise;
}

/** @internal Applies `next` to a value, or to a promise's result. A value costs no extra turn. */
export function whenResolved<Value, Result>(
  value: Value | PromiseLike<Value>,
  next: (value: Value) => Result,
): Result | Promise<Result> {
  const isPromise = typeof (value as PromiseLike<Value> | undefined)?.then === "function";
  return isPromise ? Promise.resolve(value).then(next) : next(value as Value);
}

function distinctKeys(given: readonly Bytes[]): Uint8Array[] {
  if (!Array.isArray(given)) throw invalidArgument("Cannot update: pass the keys as an array");
  const keys = given.map(toBytes);
  if (keys.length < 2 || new Set(keys.map((key) => latin1(key))).size === keys.length) return keys;
  throw invalidArgument("Cannot update: a key is listed twice. List each key once");
}

/** @internal Throws unless a function has returned undefined or one change for each key. */
export function checkChanges(changes: unknown, count: number): void {
  if (changes === undefined || (Array.isArray(changes) && changes.length === count)) return;
  throw invalidArgument(`Cannot update: the function must return an array of ${count} changes`);
}
