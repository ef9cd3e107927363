// Detects corruption by comparing this member's KV hash with those of its peers. The checks run
// before the member serves, periodically, and for recent compactions. The rules and log messages
// match etcd's, and the peers may be etcd members.

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { EtcdErrors, isEtcdError, toStatusError } from "../../../wire/errors.ts";
import type { HashSource, KeyValueHash } from "../../mvcc/history-hash.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import { formatId } from "../../peer/peer-protocol.ts";
import { isDataLoss } from "../../storage/backend.ts";
import { rangeErrorOf } from "../apply/range-options.ts";
import type { Replica } from "../replica-types.ts";
import {
  agreeingMajority,
  compareCompactionHashes,
  comparePeriodicHashes,
  type PeerHash,
} from "./corruption-rules.ts";
import { hashKvIncrementally } from "./incremental-hash.ts";

const firstRetryMs = 100;

export interface CorruptionChecksDependencies {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly peerClient?: PeerClient | undefined;
  readonly requestTimeoutMs: number;
  readonly log: Logger;
  /** Aborts the hashing of this member's store, and the wait for a peer's hash. */
  readonly signal: AbortSignal;
  raiseCorrupt(id: bigint): void;
}

/**
 * Thrown when the member's data differs from its peers' data, so that it must not serve clients.
 */
export class DataInconsistencyError extends Error {
  override readonly name = "DataInconsistencyError";
  /** The majority of the voters that agrees on one hash. It is empty if there is none. */
  readonly majority: readonly bigint[];

  constructor(memberId: bigint, majority: readonly bigint[] = []) {
    super(`${formatId(memberId)} found data inconsistency with peers`);
    this.majority = majority;
  }
}

export class CorruptionChecks {
  readonly #dependencies: CorruptionChecksDependencies;
  /** The newest compaction revision at which all members had the same hash. */
  #checkedRevision = 0;

  constructor(dependencies: CorruptionChecksDependencies) {
    this.#dependencies = dependencies;
  }

  /**
   * Runs the check before the member serves, skipping unreachable peers. Rejects with
   * DataInconsistencyError on a mismatch.
   */
  async initial(): Promise<void> {
    const { replica, log, requestTimeoutMs } = this.#dependencies;
    const local = { "local-member-id": formatId(replica.memberId) };
    const timeout = formatDuration(requestTimeoutMs);
    log.info("starting initial corruption check", { ...local, timeout });
    const own = await this.#ownHash("values").catch((error: unknown) => {
      // A single member keeps running with a damaged block, unless repair is off.
      if (!isDataLoss(error) || replica.isStopped || replica.members().length > 1) throw error;
      log.warn("initial corruption check found a damaged block", { ...local, error });
    });
    if (!own) return;
    const fields = {
      ...local,
      "local-member-revision": own.revision,
      "local-member-compact-revision": own.compactRevision,
      "local-member-hash": own.hash,
    };
    const hashes = new Map([[replica.memberId, own.hash]]);
    for (const { id, urls, answer, error } of await this.#peerHashes(own.revision)) {
      const remote = { "remote-peer-id": formatId(id), "remote-peer-endpoints": urls };
      if (!answer) {
        const message = messageFor(error);
        if (message !== undefined) log.warn(message, { ...fields, ...remote, error });
        continue;
      }
      const isComparable = answer.compactRevision === own.compactRevision;
      if (isComparable) hashes.set(id, answer.hash);
      if (answer.hash === own.hash) continue;
      const what = isComparable ? "hash" : "compact revision";
      log.warn(`found different ${what} values from remote peer`, {
        ...fields,
        ...remote,
        "remote-peer-revision": answer.currentRevision,
        "remote-peer-compact-revision": answer.compactRevision,
        "remote-peer-hash": answer.hash,
      });
    }
    if (new Set(hashes.values()).size > 1)
      throw new DataInconsistencyError(
        replica.memberId,
        agreeingMajority(replica.members(), hashes),
      );
    log.info("initial corruption checking passed; no corruption", local);
  }

  /** Runs the periodic check on the leader. Rejects if the check could not be completed. */
  async periodic(): Promise<void> {
    const { replica, log } = this.#dependencies;
    const id = replica.memberId;
    const before = await this.#ownHash("digests");
    const peers = await this.#peerHashes(before.revision);
    await replica.readIndexAsync();
    const after = await this.#ownHash("digests");
    const currentRevision = Math.max(after.revision, replica.store.currentRevision);
    const findings = comparePeriodicHashes({ id, before, after, currentRevision }, peers);
    for (const { message, fields } of findings) log.warn(message, fields);
    if (findings[0]) this.#dependencies.raiseCorrupt(findings[0].id);
    const checked = peers.filter((peer) => peer.answer !== undefined).length;
    log.info("finished peer corruption check", { "number-of-peers-checked": checked });
  }

  /**
   * Runs the compaction hash check on the leader. It is cheap, because every member computed these
   * hashes while compacting.
   */
  async compactions(): Promise<void> {
    const { replica, log, requestTimeoutMs } = this.#dependencies;
    const timeout = formatDuration(requestTimeoutMs);
    log.info("starting compact hash check", {
      "local-member-id": formatId(replica.memberId),
      timeout,
    });
    const hashes = replica.store.compactionHashes
      .filter((hash) => hash.revision > this.#checkedRevision)
      .sort((a, b) => b.revision - a.revision);
    let checked = 0;
    for (const hash of hashes) {
      checked++;
      const peers = await this.#peerCompactionHashes(hash);
      if (peers.length > 0 && this.#compare(hash, peers)) break;
    }
    log.info("finished compaction hash check", { "number-of-hashes-checked": checked });
  }

  /**
   * Fetches the peers' hashes of one compaction. A peer that is still compacting has none yet. If its
   * hash could show which member is corrupt, it is asked again until the request timeout has passed.
   */
  async #peerCompactionHashes(own: KeyValueHash): Promise<PeerHash[]> {
    const { replica, clock, signal, requestTimeoutMs } = this.#dependencies;
    const deadlineMs = clock.now() + requestTimeoutMs;
    let peers = await this.#peerHashes(own.revision);
    for (let waitMs = firstRetryMs; clock.now() < deadlineMs; waitMs *= 2) {
      const { verdict, skipped } = compareCompactionHashes(replica.memberId, own, peers);
      if (verdict.kind !== "different" || verdict.hasQuorum || skipped.length === 0) break;
      await delay(clock, Math.min(waitMs, deadlineMs - clock.now()), signal);
      signal.throwIfAborted();
      const missing = new Set(skipped.map(({ id }) => id));
      peers = await Promise.all(
        peers.map((peer) =>
          missing.has(peer.id) ? this.#fetchHash(peer.id, peer.urls, own.revision) : peer,
        ),
      );
    }
    return peers;
  }

  /**
   * Compares the hashes of one compaction. Returns false if some peers had no comparable hash, so
   * that an older compaction should be tried.
   */
  #compare(own: KeyValueHash, peers: readonly PeerHash[]): boolean {
    const { replica, log } = this.#dependencies;
    const { verdict, skipped } = compareCompactionHashes(replica.memberId, own, peers);
    const leader = { "leader-id": formatId(replica.memberId) };
    const total = { "number-of-peers": peers.length };
    for (const { id, reason } of skipped) {
      log.warn("Skipped peer's hash", { ...total, ...leader, "peer-id": formatId(id), reason });
    }
    const { revision, compactRevision } = own;
    if (verdict.kind !== "different") {
      const count = { "number-of-peers-checked": verdict.checked };
      const isComplete = verdict.kind === "same";
      if (isComplete) {
        log.info("successfully checked hash on whole cluster", {
          ...count,
          revision,
          compactRevision,
        });
        this.#checkedRevision = Math.max(this.#checkedRevision, revision);
      } else {
        const message =
          "skipped revision in compaction hash check; was not able to check all peers";
        log.warn(message, { ...count, ...total, revision, compactRevision });
      }
      return isComplete;
    }
    const fields = {
      ...leader,
      "leader-revision": revision,
      "leader-compact-revision": compactRevision,
      "leader-hash": own.hash,
    };
    if (!verdict.hasQuorum) {
      log.error(
        "Detected compaction hash mismatch but cannot identify the corrupted members, so intentionally set the memberID as 0",
        fields,
      );
    }
    for (const id of verdict.corrupt) this.#dependencies.raiseCorrupt(id);
    for (const { hash, members } of verdict.groups) {
      log.error("Detected compaction hash mismatch", {
        ...fields,
        "peer-hash": hash,
        "peer-ids": members.map(formatId).join(", "),
        "quorum-exist": verdict.hasQuorum,
      });
    }
    return true;
  }

  async #ownHash(source: HashSource): Promise<KeyValueHash> {
    const { replica, signal } = this.#dependencies;
    const result = await hashKvIncrementally(replica.store, 0, signal, source);
    if ("error" in result) throw toStatusError(rangeErrorOf(result));
    return result;
  }

  /** Fetches each peer's hash up to `revision`. Never rejects. */
  #peerHashes(revision: number): Promise<PeerHash[]> {
    const { replica } = this.#dependencies;
    const others = replica.members().filter((member) => member.ID !== replica.memberId);
    return Promise.all(
      others
        .filter((member) => member.peerURLs.length > 0)
        .map(({ ID, peerURLs }) => this.#fetchHash(ID, peerURLs, revision)),
    );
  }

  async #fetchHash(id: bigint, urls: readonly string[], revision: number): Promise<PeerHash> {
    const { replica, log, peerClient, requestTimeoutMs } = this.#dependencies;
    let error: unknown;
    for (const url of peerClient ? urls : []) {
      try {
        const answer = await peerClient?.hashKv(url, replica.clusterId, revision, requestTimeoutMs);
        return { id, urls, answer };
      } catch (caught) {
        error = caught;
        log.warn("failed hash kv request", {
          "local-member-id": replica.memberId.toString(16),
          "requested-revision": revision,
          "remote-peer-endpoint": url,
          error,
        });
      }
    }
    return { id, urls, answer: undefined, error };
  }
}

/**
 * Returns the log message for a peer's error, or undefined for errors that need none, such as an
 * unreachable peer.
 */
function messageFor(error: unknown): string | undefined {
  if (isEtcdError(error, EtcdErrors.futureRevision)) {
    return "cannot fetch hash from slow remote peer";
  }
  if (isEtcdError(error, EtcdErrors.compacted)) {
    return "cannot fetch hash from remote peer; local member is behind";
  }
  return isEtcdError(error, EtcdErrors.clusterIdMismatch) ? "cluster ID mismatch" : undefined;
}
