// Lets a member of a consumer group claim messages, using compare-and-swap on one key per message.
// A claim is valid while the member's own key exists, and that key is attached to a lease.

import { compare, type KeyspaceClient, type KeyValue, op } from "../../../client/index.ts";
import {
  type Candidate,
  type ClaimState,
  decodeClaimState,
  encodeClaimState,
  type StoredClaimState,
} from "./group-state.ts";
import { type GroupKeys, revisionText } from "./topic-keys.ts";

export interface Claim {
  /** The message's create revision. */
  readonly revision: number;
  readonly attempt: number;
  /** The mod revision of the claim key. It changes when another member takes over the message. */
  readonly modRevision: number;
}

/** The result of an attempt to claim a message. */
export interface ClaimOutcome {
  readonly candidate: Candidate;
  /** Undefined if the claim failed. */
  readonly claim: Claim | undefined;
  /** The message, if the claim succeeded. */
  readonly kv?: KeyValue | undefined;
  /** The message's current claim state. */
  readonly state: StoredClaimState | undefined;
  /**
   * The group's acknowledgement floor, read only if the claim failed. Undefined if its key no
   * longer exists.
   */
  readonly ackFloor: number | undefined;
}

export class GroupClaims {
  readonly #keys: GroupKeys;
  readonly #member: string;
  readonly #client: KeyspaceClient;

  constructor(keys: GroupKeys, member: string, client: KeyspaceClient) {
    this.#keys = keys;
    this.#member = member;
    this.#client = client;
  }

  /** Claims the candidates in one transaction. Each claim succeeds or fails independently. */
  async claim(candidates: readonly Candidate[]): Promise<readonly ClaimOutcome[]> {
    const steps = candidates.map((candidate) => this.#step(candidate));
    const { results, revision: modRevision } = await this.#client
      .txn()
      .do(...steps)
      // Retrying is safe. The retry finds a claim by this member that it does not hold, so the
      // message is claimed again.
      .commit({ repeatable: true });
    return candidates.flatMap((candidate, i) => {
      const result = results[i];
      if (result === undefined) return [];
      if (result.succeeded) {
        const state = { ...this.#claimed(candidate), modRevision };
        const claim = { revision: candidate.revision, attempt: state.attempt, modRevision };
        return { candidate, claim, state, kv: result.results[1], ackFloor: undefined };
      }
      const [seen, at] = result.results;
      const state = seen && decodeClaimState(seen.text, seen.modRevision);
      return { candidate, claim: undefined, state, ackFloor: at && Number(at.text) };
    });
  }

  /**
   * Marks a message as done, or releases it. Resolves to its current claim state, and to whether
   * this member still owned it.
   */
  async settle(
    { revision, attempt, modRevision }: Claim,
    isDone: boolean,
  ): Promise<{ readonly isOurs: boolean; readonly state: StoredClaimState | undefined }> {
    const claimKey = this.#keys.claimOn(revision);
    const state: ClaimState = { attempt, by: isDone ? this.#member : "", isDone };
    const result = await this.#client
      .txn()
      .when(compare.modRevision(claimKey, "=", modRevision))
      .do(op.put(claimKey, encodeClaimState(state)))
      .otherwise(op.get(claimKey))
      .commit({ repeatable: true });
    if (result.succeeded)
      return { isOurs: true, state: { ...state, modRevision: result.revision } };
    const [seen] = result.results;
    // If the reply to the first try was lost, the stored value is this member's own write.
    const isOurs = seen?.text === encodeClaimState(state);
    return { isOurs, state: seen && decodeClaimState(seen.text, seen.modRevision) };
  }

  #claimed({ state }: Candidate): ClaimState {
    return { attempt: (state?.attempt ?? 0) + 1, by: this.#member, isDone: false };
  }

  #step(candidate: Candidate) {
    const { revision, key, state } = candidate;
    const claimKey = this.#keys.claimOn(revision);
    const isTaken = state !== undefined && state.by !== "" && state.by !== this.#member;
    return this.#client
      .txn()
      .when(
        compare.value(this.#keys.at, "<", revisionText(revision)),
        compare.modRevision(claimKey, "=", state?.modRevision ?? 0),
        compare.createRevision(key, "=", revision),
        compare.exists(this.#keys.member(this.#member)),
        ...(isTaken ? [compare.missing(this.#keys.member(state.by))] : []),
      )
      .do(op.put(claimKey, encodeClaimState(this.#claimed(candidate))), op.get(key))
      .otherwise(op.get(claimKey), op.get(this.#keys.at));
  }
}
