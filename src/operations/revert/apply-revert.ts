// Writes the steps of a revert in transactions. Each write is conditional on the modRevision that
// the plan saw, so it never overwrites a later change.
//
// A transaction whose reply is lost is not sent again here. Its condition that a key is missing
// would not defeat a late copy. The run stops instead, and a new plan finds what remains.
//
// Kubernetes assumes that a revision changes one object. Its API server drops a slow watcher between
// any two events, and the watcher resumes after the revision of the last one. It would never see the
// other objects of that revision, so each key of Kubernetes gets a transaction of its own.

import { latin1Bytes } from "../../base/bytes.ts";
import { batchesOf } from "../../base/collections/batches.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, PortalError } from "../../client/errors.ts";
import { compare } from "../../client/kv/compare.ts";
import { op } from "../../client/kv/operation.ts";
import { pairLimits } from "../key-files/key-import.ts";
import { indefiniteCodes, maxTxnOperations } from "../key-files/store-target.ts";
import { isWrite, type Step } from "./plan-revert.ts";
import { exceedsLimit } from "./read-values.ts";
import { RevisionList } from "./revision-list.ts";

/** The reason for which a planned write was left out. */
export type Refusal = "conflict" | "leaseEnded" | "tooLarge";

export interface ApplyOptions {
  /** Gives every key its own revision. The keys under Kubernetes' default prefix always get one. */
  readonly isOneByOne?: boolean | undefined;
  /** The keys that have been deleted since the plan. A condition cannot detect that. */
  readonly deletedSince?: ReadonlySet<string>;
  readonly onRefused?: (step: Step, refusal: Refusal) => Promise<void>;
  /** Receives the number of writes that have been made or refused. */
  readonly onProgress?: (done: number) => void;
  /** Stops the work before the next transaction. */
  readonly signal?: AbortSignal;
}

export interface RevertResult {
  written: number;
  /** The number of writes that were sent, but whose result the store did not report. */
  unknown: number;
  readonly refused: Record<Refusal, number>;
  readonly revisions: RevisionList;
  failure?: PortalError;
  /** The key at which the run stopped, if the failure is a missing permission. */
  deniedKey?: string;
}

const kubernetesPrefix = "/registry/";

/** Continues after a refused key. It reports a failed write in its result instead of rejecting. */
export async function applyRevert(
  client: Client,
  steps: AsyncIterable<Step>,
  options: ApplyOptions = {},
): Promise<RevertResult> {
  const writer = new StepWriter(options, client);
  const { result } = writer;
  async function* writes() {
    for await (const step of steps) {
      if (!isWrite(step)) continue;
      if (options.deletedSince?.has(step.key)) await writer.refuse(step, "conflict");
      else yield step;
    }
  }
  const { maxBytes } = pairLimits;
  // A transaction contains each key three times: in its condition and in both branches.
  const sizeOf = ({ key, value }: Step) =>
    options.isOneByOne || key.startsWith(kubernetesPrefix)
      ? maxBytes
      : 3 * key.length + value.length;
  for await (const batch of batchesOf(writes(), { maxItems: maxTxnOperations, maxBytes, sizeOf })) {
    await writer.write(batch);
    if (result.failure || options.signal?.aborted) break;
  }
  return result;
}

class StepWriter {
  readonly result: RevertResult = {
    written: 0,
    unknown: 0,
    refused: { conflict: 0, leaseEnded: 0, tooLarge: 0 },
    revisions: new RevisionList(),
  };
  readonly #options: ApplyOptions;
  readonly #client: Client;
  #maxOperations = maxTxnOperations;
  #done = 0;

  constructor(options: ApplyOptions, client: Client) {
    this.#options = options;
    this.#client = client;
  }

  /** Halves a transaction that the store refuses, until it fits or the key at fault is found. */
  async write(steps: readonly Step[]): Promise<void> {
    const [first] = steps;
    if (!first || this.result.failure || this.#options.signal?.aborted) return;
    if (steps.length > this.#maxOperations) return this.#writeHalves(steps);
    let remaining: Step[];
    try {
      remaining = await this.#commit(steps);
    } catch (error) {
      if (!(error instanceof PortalError)) throw error;
      const hasLostLease = hasReason(error, "leaseNotFound");
      const isDenied = hasReason(error, "permissionDenied");
      if (steps.length > 1 && (hasLostLease || isDenied || exceedsLimit(error))) {
        if (hasReason(error, "tooManyOperations")) this.#maxOperations = steps.length - 1;
        return this.#writeHalves(steps);
      }
      if (hasLostLease) return this.refuse(first, "leaseEnded");
      if (hasReason(error, "requestTooLarge")) return this.refuse(first, "tooLarge");
      // etcd applies the transaction that exceeds its quota, and then reports an error.
      if (indefiniteCodes.has(error.code) || error.reason === "noSpace")
        this.result.unknown = steps.length;
      if (isDenied) this.result.deniedKey = first.key;
      this.result.failure = error;
      return;
    }
    await this.write(remaining);
  }

  async refuse(step: Step, refusal: Refusal): Promise<void> {
    this.result.refused[refusal]++;
    this.#options.onProgress?.(++this.#done);
    await this.#options.onRefused?.(step, refusal);
  }

  async #writeHalves(steps: readonly Step[]): Promise<void> {
    const half = Math.ceil(steps.length / 2);
    await this.write(steps.slice(0, half));
    await this.write(steps.slice(half));
  }

  /** Sends one transaction. Returns the steps that were held back by the conflicts of others. */
  async #commit(steps: readonly Step[]): Promise<Step[]> {
    const rows = steps.map((step) => ({ step, key: latin1Bytes(step.key) }));
    // A single key needs no read to find the conflict, which leaves more room for its value.
    const isSingle = steps.length === 1;
    const reply = await this.#client
      .txn()
      .when(...rows.map(({ step, key }) => compare.modRevision(key, "=", step.expected)))
      .do(
        ...rows.map(({ step: { action, value, lease }, key }) =>
          action === "delete" ? op.delete(key) : op.put(key, value, lease ? { lease } : {}),
        ),
      )
      .otherwise(...(isSingle ? [] : rows.map(({ key }) => op.get(key, { keysOnly: true }))))
      .commit();
    if (reply.succeeded) {
      this.result.written += steps.length;
      this.result.revisions.add(reply.revision);
      this.#done += steps.length;
      this.#options.onProgress?.(this.#done);
      return [];
    }
    const remaining: Step[] = [];
    for (const [index, step] of steps.entries()) {
      if (!isSingle && (reply.results[index]?.modRevision ?? 0) === step.expected)
        remaining.push(step);
      else await this.refuse(step, "conflict");
    }
    return remaining;
  }
}
