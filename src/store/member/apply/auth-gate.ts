// Whether who asks for a command may have it, looked at when the command is applied: what counts is what the user may
// do at that entry of the log, the same on every member. etcd's checks; those that take long are steps.

import { runSteps, StepCounter, type Steps } from "../../../base/async/steps.ts";
import { asBuffer } from "../../../base/bytes.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import { type AuthInfo, nobody } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { keyAfter } from "../../auth/key-ranges.ts";
import type { Lessor } from "../../lease/lessor.ts";
import { type Applying, isUnfinished, type Outcome } from "./outcome.ts";

const checksPerStep = 1024;

export class AuthGate {
  /** Who asks for the command that is being applied. */
  asker: AuthInfo = nobody;
  readonly #auth: AuthStore;
  readonly #lessor: Lessor;

  constructor(auth: AuthStore, lessor: Lessor) {
    this.#auth = auth;
    this.#lessor = lessor;
  }

  /** Everything is permitted. */
  get isOpen(): boolean {
    return !this.#auth.enabled;
  }

  /** `key` as latin1Key makes it. */
  put(key: string, lease: bigint, prevKv: boolean): Applying {
    if (!this.#auth.enabled) return undefined;
    return checkPut(this.#auth, this.#lessor, this.asker, key, lease, prevKv);
  }

  /** After a permitted put whose key now hangs on the lease: all keys of the lease are still permitted. */
  afterPut(lease: bigint): void {
    if (!this.#auth.enabled) return;
    this.#lessor.vouch(lease, this.#auth.permissionsOf(this.asker));
  }

  deleteRange(request: DeleteRangeRequest): EtcdError | undefined {
    if (!this.#auth.enabled) return undefined;
    const { key, rangeEnd, prevKv } = request;
    const refusal = this.#auth.checkDeleteRange(this.asker, key, rangeEnd);
    if (refusal || !prevKv) return refusal;
    return this.#auth.checkRange(this.asker, key, rangeEnd);
  }

  txn(request: TxnRequest): Steps<Outcome> | undefined {
    if (!this.#auth.enabled) return undefined;
    return checkTxn(this.#auth, this.#lessor, this.asker, request);
  }

  leaseRevoke(id: bigint): Applying {
    if (!this.#auth.enabled) return undefined;
    return checkLease(this.#auth, this.#lessor, this.asker, id);
  }
}

/** Whether all that a transaction may do is permitted, in either branch and in those nested in it. */
export function* checkTxn(
  auth: AuthStore,
  lessor: Lessor,
  asker: AuthInfo | undefined,
  request: TxnRequest,
  work = new StepCounter(checksPerStep),
): Steps<Outcome> {
  for (const { key, rangeEnd } of request.compare) {
    const refusal = auth.checkRange(asker, key, rangeEnd);
    if (refusal) return refusal;
    if (work.endsStep()) yield;
  }
  for (const operation of request.success.concat(request.failure)) {
    const check = checkOperation(auth, lessor, asker, operation.request, work);
    const refusal = isUnfinished(check) ? yield* check : check;
    if (refusal) return refusal;
    if (work.endsStep()) yield;
  }
  return undefined;
}

function checkOperation(
  auth: AuthStore,
  lessor: Lessor,
  asker: AuthInfo | undefined,
  request: RequestOp["request"],
  work: StepCounter,
): Applying {
  switch (request?.$case) {
    case "requestRange":
      return auth.checkRange(asker, request.value.key, request.value.rangeEnd);
    case "requestPut": {
      const { key, lease, prevKv }: PutRequest = request.value;
      const text = asBuffer(key).latin1Slice(0, key.length);
      return checkPut(auth, lessor, asker, text, lease, prevKv);
    }
    case "requestDeleteRange": {
      const { key, rangeEnd, prevKv } = request.value;
      const refusal = prevKv ? auth.checkRange(asker, key, rangeEnd) : undefined;
      return refusal ?? auth.checkDeleteRange(asker, key, rangeEnd);
    }
    case "requestTxn":
      return checkTxn(auth, lessor, asker, request.value, work);
    default:
      return undefined;
  }
}

function checkPut(
  auth: AuthStore,
  lessor: Lessor,
  asker: AuthInfo | undefined,
  key: string,
  lease: bigint,
  prevKv: boolean,
): Applying {
  let refusal = auth.checkPutText(asker, key);
  if (!refusal && prevKv) refusal = auth.checkRangeText(asker, key);
  // Who may not write all keys of a lease could end it, and them, by hanging a key on it.
  return refusal || lease === 0n ? refusal : checkLease(auth, lessor, asker, lease);
}

/** Whether all keys on a lease may be written; a lease that does not exist has none. Nothing may be applied between the steps. */
export function checkLease(
  auth: AuthStore,
  lessor: Lessor,
  asker: AuthInfo | undefined,
  id: bigint,
): Applying {
  const keyCount = lessor.keyCount(id);
  if (keyCount === 0) return undefined;
  if (auth.checkAdmin(asker) === undefined) return undefined;
  const permissions = auth.permissionsOf(asker ?? nobody);
  if (lessor.isVouched(id, permissions)) return auth.checkRevision(asker);
  // Mostly one permission covers them all, and then their number does not matter.
  const [lowestKey, highestKey] = lessor.boundsOf(id);
  if (permissions.writes.hasRange(lowestKey, keyAfter(highestKey)))
    return auth.checkRevision(asker);
  const steps = checkEachKey(auth, lessor, asker, id);
  return keyCount < checksPerStep ? runSteps(steps) : steps;
}

function* checkEachKey(
  auth: AuthStore,
  lessor: Lessor,
  asker: AuthInfo | undefined,
  id: bigint,
): Steps<Outcome> {
  let looked = 0;
  for (const key of lessor.keysOf(id)) {
    const refusal = auth.checkPutText(asker, key);
    if (refusal) return refusal;
    if (++looked % checksPerStep === 0) yield;
  }
  lessor.vouch(id, auth.permissionsOf(asker ?? nobody));
  return undefined;
}
