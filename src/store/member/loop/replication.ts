// The interface through which commands and linearizable reads enter the Raft loop. The member's own
// services, such as lease expiry and membership changes, use it in the same way as the API does.
// Requests and replies are passed as bytes, and replies go directly to the call object, so a request
// allocates no promise and no closure.

import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { CommandField } from "../apply/command-field.ts";
import type { Proposer } from "./proposals.ts";
import type { Reader } from "./read-rounds.ts";

export interface Replication {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly raftTerm: number;
  readonly isLeader: boolean;
  /** Index of the last applied entry. */
  readonly appliedIndex: number;
  /** Number of proposals that are waiting for a result. */
  readonly pendingProposals: number;
  /** True once the member is closing or has failed. */
  readonly isStopped: boolean;

  /**
   * Proposes a command. `message[start, end)` is the request as the client encoded it, and is
   * copied into the log entry unchanged. `proposer` is undefined only for a leader's internal
   * proposals. The permissions of `principal` are checked when the command is applied. A client's
   * write may wait for its turn, so its bytes must not change until `proposer` has been notified.
   */
  propose(
    field: CommandField,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    principal?: AuthInfo,
  ): void;

  /**
   * Notifies `reader` when a linearizable read can be served, possibly before this returns.
   * Concurrent reads share one ReadIndex round.
   */
  readIndex(reader: Reader): void;

  /**
   * Promise form of `propose`, for calls that are not on the hot path. Resolves to the encoded
   * response, or rejects with a StatusError.
   */
  proposeAsync(
    field: CommandField,
    message: Uint8Array,
    principal?: AuthInfo,
    call?: RefusableCall,
  ): Promise<Uint8Array>;
  readIndexAsync(call?: RefusableCall): Promise<void>;

  /** Returns true if a linearizable read can be served immediately, without a ReadIndex round. */
  canReadNow(): boolean;
}
