// The requests other than Raft messages that a member sends to its peers. Lease requests and
// promotions go to the leader, and version queries go to any member. RemoteMembers implements them
// over HTTP, and tests use fakes.

import type { Member } from "../../../wire/generated/rpc.ts";
import type { LeaseTimes } from "../../lease/lessor.ts";
import type { Versions } from "./cluster-version.ts";

export interface PeerCalls {
  /**
   * Renews a lease on the leader and resolves to its TTL in seconds. Rejects with a StatusError,
   * including when the lease does not exist.
   */
  renewLease(urls: readonly string[], id: bigint, timeoutMs: number): Promise<number>;
  /**
   * Gets a lease's remaining time from the leader. Resolves to undefined if the lease does not
   * exist. Rejects with a StatusError.
   */
  leaseTimes(
    urls: readonly string[],
    id: bigint,
    withKeys: boolean,
    timeoutMs: number,
  ): Promise<LeaseTimes | undefined>;
  /**
   * Asks the leader to promote a learner, and resolves to the new member list. Rejects with a
   * StatusError.
   */
  promote(
    urls: readonly string[],
    id: bigint,
    timeoutMs: number,
    token: string | undefined,
  ): Promise<readonly Member[]>;
  /** Gets a member's versions. Resolves to undefined if the member does not answer. */
  versions(urls: readonly string[]): Promise<Versions | undefined>;
}
