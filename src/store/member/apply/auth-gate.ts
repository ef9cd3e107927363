// Checks a command's permissions at apply time. The result depends only on the auth state at that
// log index, so every member reaches the same decision. The checks match etcd's. Long checks are
// split into steps.

import { runSteps, StepCounter, type Steps } from "../../../base/async/steps.ts";
import { asBuffer } from "../../../base/bytes.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { FlatList, FlatOperation, FlatTxnView } from "../../../wire/flat-txn.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import { type AuthInfo, anonymous } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { keyAfter } from "../../auth/key-ranges.ts";
import type { Lessor } from "../../lease/lessor.ts";
import { type ApplyResult, isUnfinished, type Outcome } from "./outcome.ts";

const checksPerStep = 1024;

export class AuthGate {
  /** The principal of the command that is being applied. */
  principal: AuthInfo = anonymous;
  readonly #auth: AuthStore;
  readonly #lessor: Lessor;

  constructor(auth: AuthStore, lessor: Lessor) {
    this.#auth = auth;
    this.#lessor = lessor;
  }

  /** Checks a put. `key` is a latin1 string, as produced by `latin1Key`. */
  put(key: string, lease: bigint, prevKv: boolean): ApplyResult {
    if (!this.#auth.enabled) return undefined;
    return checkPut(this.#auth, this.#lessor, this.principal, key, lease, prevKv);
  }

  /**
   * Records that the principal may still write every key of the lease after a permitted put
   * attached a key to it. The next check can then skip the keys.
   */
  afterPut(lease: bigint): void {
    if (!this.#auth.enabled) return;
    this.#lessor.markAuthorized(lease, this.#auth.permissionsOf(this.principal));
  }

  deleteRange(request: DeleteRangeRequest): EtcdError | undefined {
    if (!this.#auth.enabled) return undefined;
    const { key, rangeEnd, prevKv } = request;
    const refusal = this.#auth.checkDeleteRange(this.principal, key, rangeEnd);
    if (refusal || !prevKv) return refusal;
    return this.#auth.checkRange(this.principal, key, rangeEnd);
  }

  txn(request: TxnRequest): Steps<Outcome> | undefined {
    if (!this.#auth.enabled) return undefined;
    return checkTxn(this.#auth, this.#lessor, this.principal, request);
  }

  /**
   * Returns true if `txn` would permit the flat transaction without further steps. Otherwise the
   * caller must decode the request and call `txn`, which finds the refusal that etcd reports.
   */
  permitsFlatTxn({ compares, success, failure }: FlatTxnView, source: Buffer): boolean {
    const auth = this.#auth;
    if (!auth.enabled) return true;
    for (let i = 0; i < compares.length; i++) {
      const { keyStart, keyEnd } = compares.at(i);
      if (auth.checkRangeText(this.principal, source.latin1Slice(keyStart, keyEnd))) return false;
    }
    return this.#permitsAll(success, source) && this.#permitsAll(failure, source);
  }

  #permitsAll(operations: FlatList<FlatOperation>, source: Buffer): boolean {
    for (let i = 0; i < operations.length; i++) {
      const { kind, keyStart, keyEnd, lease } = operations.at(i);
      const key = source.latin1Slice(keyStart, keyEnd);
      // A delete needs the same permission as a put without a lease.
      const check =
        kind === "get"
          ? this.#auth.checkRangeText(this.principal, key)
          : this.put(key, lease, false);
      if (check) return false;
    }
    return true;
  }

  leaseRevoke(id: bigint): ApplyResult {
    if (!this.#auth.enabled) return undefined;
    return checkLease(this.#auth, this.#lessor, this.principal, id);
  }
}

/**
 * Checks every compare and operation of a transaction, in both branches and in nested transactions.
 */
export function* checkTxn(
  auth: AuthStore,
  lessor: Lessor,
  principal: AuthInfo | undefined,
  request: TxnRequest,
  work = new StepCounter(checksPerStep),
): Steps<Outcome> {
  for (const { key, rangeEnd } of request.compare) {
    const refusal = auth.checkRange(principal, key, rangeEnd);
    if (refusal) return refusal;
    if (work.endsStep()) yield;
  }
  for (const operation of request.success.concat(request.failure)) {
    const check = checkOperation(auth, lessor, principal, operation.request, work);
    const refusal = isUnfinished(check) ? yield* check : check;
    if (refusal) return refusal;
    if (work.endsStep()) yield;
  }
  return undefined;
}

function checkOperation(
  auth: AuthStore,
  lessor: Lessor,
  principal: AuthInfo | undefined,
  request: RequestOp["request"],
  work: StepCounter,
): ApplyResult {
  switch (request?.$case) {
    case "requestRange":
      return auth.checkRange(principal, request.value.key, request.value.rangeEnd);
    case "requestPut": {
      const { key, lease, prevKv }: PutRequest = request.value;
      const text = asBuffer(key).latin1Slice(0, key.length);
      return checkPut(auth, lessor, principal, text, lease, prevKv);
    }
    case "requestDeleteRange": {
      const { key, rangeEnd, prevKv } = request.value;
      const refusal = prevKv ? auth.checkRange(principal, key, rangeEnd) : undefined;
      return refusal ?? auth.checkDeleteRange(principal, key, rangeEnd);
    }
    case "requestTxn":
      return checkTxn(auth, lessor, principal, request.value, work);
    default:
      return undefined;
  }
}

function checkPut(
  auth: AuthStore,
  lessor: Lessor,
  principal: AuthInfo | undefined,
  key: string,
  lease: bigint,
  prevKv: boolean,
): ApplyResult {
  let refusal = auth.checkPutText(principal, key);
  if (!refusal && prevKv) refusal = auth.checkRangeText(principal, key);
  // As in etcd, attaching a key to a lease requires write permission on all keys that are already
  // attached.
  return refusal || lease === 0n ? refusal : checkLease(auth, lessor, principal, lease);
}

/**
 * Checks that the principal may write every key of a lease. The check passes for a lease that does
 * not exist. No other command may be applied between the returned steps.
 */
export function checkLease(
  auth: AuthStore,
  lessor: Lessor,
  principal: AuthInfo | undefined,
  id: bigint,
): ApplyResult {
  const keyCount = lessor.keyCount(id);
  if (keyCount === 0) return undefined;
  if (auth.checkAdmin(principal) === undefined) return undefined;
  const permissions = auth.permissionsOf(principal ?? anonymous);
  if (lessor.isAuthorized(id, permissions)) return auth.checkRevision(principal);
  // One permission range usually covers all the keys, which avoids checking them one by one.
  const [lowestKey, highestKey] = lessor.boundsOf(id);
  if (permissions.writes.hasRange(lowestKey, keyAfter(highestKey)))
    return auth.checkRevision(principal);
  const steps = checkEachKey(auth, lessor, principal, id);
  return keyCount < checksPerStep ? runSteps(steps) : steps;
}

function* checkEachKey(
  auth: AuthStore,
  lessor: Lessor,
  principal: AuthInfo | undefined,
  id: bigint,
): Steps<Outcome> {
  let checked = 0;
  for (const key of lessor.keysOf(id)) {
    const refusal = auth.checkPutText(principal, key);
    if (refusal) return refusal;
    if (++checked % checksPerStep === 0) yield;
  }
  lessor.markAuthorized(id, auth.permissionsOf(principal ?? anonymous));
  return undefined;
}
