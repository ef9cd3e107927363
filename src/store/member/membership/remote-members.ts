// Implements PeerCalls over HTTP. A member can have several peer URLs, and the first answer is
// used.

import { Status, StatusError } from "../../../base/status.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import type { LeaseTimes } from "../../lease/lessor.ts";
import { firstReply, type PeerClient } from "../../peer/peer-client.ts";
import type { Versions } from "./cluster-version.ts";
import type { PeerCalls } from "./peer-calls.ts";

const versionTimeoutMs = 5000;

export class RemoteMembers implements PeerCalls {
  readonly #client: PeerClient;

  constructor(client: PeerClient) {
    this.#client = client;
  }

  renewLease(urls: readonly string[], id: bigint, timeoutMs: number): Promise<number> {
    return withStatusErrors(firstReply(urls, (url) => this.#client.renewLease(url, id, timeoutMs)));
  }

  async leaseTimes(
    urls: readonly string[],
    id: bigint,
    withKeys: boolean,
    timeoutMs: number,
  ): Promise<LeaseTimes | undefined> {
    try {
      return await firstReply(urls, (url) =>
        this.#client.leaseTimeToLive(url, id, withKeys, timeoutMs),
      );
    } catch (error) {
      if (error instanceof StatusError && error.code === Status.NOT_FOUND) return undefined;
      throw asStatusError(error);
    }
  }

  promote(
    urls: readonly string[],
    id: bigint,
    timeoutMs: number,
    token: string | undefined,
  ): Promise<readonly Member[]> {
    return withStatusErrors(
      firstReply(urls, (url) => this.#client.promote(url, id, timeoutMs, token)),
    );
  }

  versions(urls: readonly string[]): Promise<Versions | undefined> {
    return firstReply(urls, (url) => this.#client.versions(url, versionTimeoutMs)).catch(
      () => undefined,
    );
  }
}

async function withStatusErrors<Answer>(answer: Promise<Answer>): Promise<Answer> {
  try {
    return await answer;
  } catch (error) {
    throw asStatusError(error);
  }
}

/**
 * Maps connection failures and unrecognized errors to "no leader", which makes the caller look up
 * the leader again and retry.
 */
function asStatusError(error: unknown): StatusError {
  if (error instanceof StatusError && error.code !== Status.UNAVAILABLE) return error;
  return toStatusError(EtcdErrors.noLeader, { cause: error });
}
