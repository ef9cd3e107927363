// The requests other than Raft messages that a member sends to its peers. Lease calls and
// promotions go to the leader. Version queries and requests to witnesses go to any member.

import { Status, StatusError } from "../../../base/status.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { LeaseMessage } from "../../../wire/lease-messages.ts";
import { firstReply, type PeerClient } from "../../peer/peer-client.ts";

export type PeerCalls = ReturnType<typeof peerCallsOver>;

/** Makes the calls through `client`. A member can have several peer URLs, and the first answer is used. */
export function peerCallsOver(client: PeerClient) {
  return {
    /**
     * Renews a lease on the leader and resolves to its TTL in seconds. Rejects with a StatusError,
     * including when the lease does not exist.
     */
    renewLease: (urls: readonly string[], id: bigint, timeoutMs: number) =>
      firstReply(urls, (url) => client.renewLease(url, id, timeoutMs)).catch(throwStatusError),
    /** Resolves to undefined if the member is etcd or an earlier release. Rejects with a StatusError. */
    sendLeaseMessage: (urls: readonly string[], message: LeaseMessage, timeoutMs: number) =>
      firstReply(urls, async (url) => client.sendLeaseMessage?.(url, message, timeoutMs)).catch(
        throwStatusError,
      ),
    /**
     * Gets a lease's remaining time from the leader. Resolves to undefined if the lease does not
     * exist. Rejects with a StatusError.
     */
    async leaseTimes(urls: readonly string[], id: bigint, withKeys: boolean, timeoutMs: number) {
      try {
        return await firstReply(urls, (url) =>
          client.leaseTimeToLive(url, id, withKeys, timeoutMs),
        );
      } catch (error) {
        if (error instanceof StatusError && error.code === Status.NOT_FOUND) return undefined;
        return throwStatusError(error);
      }
    },
    /**
     * Asks the leader to promote a learner, and resolves to the new member list. Rejects with a
     * StatusError.
     */
    promote: (urls: readonly string[], id: bigint, timeoutMs: number, token: string | undefined) =>
      firstReply(urls, (url) => client.promote(url, id, timeoutMs, token)).catch(throwStatusError),
    /** Gets a member's versions. Resolves to undefined if the member does not answer. */
    versions: (urls: readonly string[], timeoutMs: number) =>
      firstReply(urls, (url) => client.versions(url, timeoutMs)).catch(() => undefined),
  };
}

/**
 * Maps connection failures and unrecognized errors to "no leader", which makes the caller look up
 * the leader again and retry.
 */
function throwStatusError(error: unknown): never {
  if (error instanceof StatusError && error.code !== Status.UNAVAILABLE) throw error;
  throw toStatusError(EtcdErrors.noLeader, { cause: error });
}
