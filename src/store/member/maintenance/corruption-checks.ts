// Detects corruption by comparing this member's KV hash with those of its peers. The checks run
// before the member serves, periodically, and for recent compactions. The rules and log messages
// match etcd's, and the peers may be etcd members.
//
// Invariant: a mismatch has no effect until fresh hashes at one revision confirm it. A member answers
// for the revision of a recent compaction with the hash that it cached then, and that hash can be
// wrong although the data is right. etcd 3.5.5 to 3.5.9 cache one after a restart during a compaction
// (etcd-io/etcd#15919).

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { EtcdErrors, isEtcdError, toStatusError } from "../../../wire/errors.ts";
import type { HashSource, KeyValueHash } from "../../mvcc/hash/history-hash.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import type { PeerClient, RemoteHash } from "../../peer/peer-client.ts";
import { formatId } from "../../peer/peer-protocol.ts";
import { isDataLoss } from "../../storage/backend.ts";
import { rangeErrorOf } from "../apply/range-options.ts";
import type { Replica } from "../replica/replica.ts";
import {
  agreeingMajority,
  compareCompactionHashes,
  comparePeriodicHashes,
  differingFrom,
  type PeerHash,
} from "./corruption-rules.ts";
import { hashKvIncrementally } from "./incremental-hash.ts";

const firstRetryMs = 100;
/** A fresh hash may read the whole database, so its timeout allows for this slow a peer. */
export const minHashedBytesPerMs = 10_000;

/** Gets a hash from one of a peer's URLs. */
type HashRequest = (url: string) => Promise<RemoteHash>;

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
  /** The peers whose compaction hash has differed, and whose fresh hash is still missing. */
  #suspects: bigint[] = [];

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
      // A member keeps running with a damaged block, unless repair is off.
      if (!isDataLoss(error) || replica.isStopped) throw error;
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
    let peers = await this.#peerHashes(this.#at(own.revision));
    if (differingFrom(own, peers).length > 0)
      peers = await this.#peerHashes(this.#fresh(own, false));
    for (const { id, urls, answer, error } of peers) {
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
    const { log } = this.#dependencies;
    let { findings, peers } = await this.#compareNow((own) => this.#at(own.revision));
    if (findings.length > 0)
      ({ findings, peers } = await this.#compareNow((own) => this.#fresh(own)));
    for (const { message, fields } of findings) log.warn(message, fields);
    if (findings[0]) this.#dependencies.raiseCorrupt(findings[0].id);
    const checked = peers.filter((peer) => peer.answer !== undefined).length;
    log.info("finished peer corruption check", { "number-of-peers-checked": checked });
  }

  async #compareNow(requestFor: (own: KeyValueHash) => HashRequest) {
    const { replica } = this.#dependencies;
    const before = await this.#ownHash("digests");
    const peers = await this.#peerHashes(requestFor(before));
    await replica.readIndexAsync();
    const after = await this.#ownHash("digests");
    const currentRevision = Math.max(after.revision, replica.store.currentRevision);
    const own = { id: replica.memberId, before, after, currentRevision };
    return { findings: comparePeriodicHashes(own, peers), peers };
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
      const peers = await this.#peerHashes(this.#at(hash.revision));
      const differing = differingFrom(hash, peers);
      this.#suspects = [...new Set([...this.#suspects, ...differing])];
      if (differing.length > 0 || (peers.length > 0 && this.#compare(hash, peers))) break;
    }
    if (this.#suspects.length > 0) await this.#confirm(hashes[0]?.revision ?? 0);
    log.info("finished compaction hash check", { "number-of-hashes-checked": checked });
  }

  /**
   * Compares fresh hashes after a mismatch in a compaction up to `revision`. The next check repeats
   * this if a suspect is unreachable or lags, even if it has lost its cached hash by then.
   */
  async #confirm(revision: number): Promise<void> {
    const own = await this.#ownHash("digests");
    const peers = await this.#freshHashesWithoutTie(own);
    const missing = peers.filter(({ answer }) => answer?.compactRevision !== own.compactRevision);
    this.#suspects = this.#suspects.filter((id) => missing.some((peer) => peer.id === id));
    if (differingFrom(own, peers).length > 0) return void this.#compare(own, peers);
    this.#checkedRevision = Math.max(this.#checkedRevision, revision);
    const message =
      "compaction hashes differ, but fresh hashes do not confirm it; raising no alarm";
    this.#dependencies.log.warn(message, { "peers-to-recheck": this.#suspects.map(formatId) });
  }

  /**
   * Fetches the peers' fresh hashes. If a missing one could show which member is corrupt, its peer is
   * asked again until the request timeout has passed.
   */
  async #freshHashesWithoutTie(own: KeyValueHash): Promise<PeerHash[]> {
    const { replica, clock, signal, requestTimeoutMs } = this.#dependencies;
    const deadlineMs = clock.now() + requestTimeoutMs;
    const request = this.#fresh(own);
    let peers = await this.#peerHashes(request);
    for (let waitMs = firstRetryMs; clock.now() < deadlineMs; waitMs *= 2) {
      const { verdict, skipped } = compareCompactionHashes(replica.memberId, own, peers);
      if (verdict.kind !== "different" || verdict.hasQuorum || skipped.length === 0) break;
      await delay(clock, Math.min(waitMs, deadlineMs - clock.now()), signal);
      signal.throwIfAborted();
      const missing = new Set(skipped.map(({ id }) => id));
      peers = await Promise.all(
        peers.map((peer) => (missing.has(peer.id) ? this.#fetchHash(peer, request) : peer)),
      );
    }
    return peers;
  }

  /**
   * Compares the hashes at one revision, and raises the alarm if they differ. Returns false if some
   * peers had no comparable hash, so that an older compaction should be tried.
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

  /** Returns a request for the hash up to `revision`, which a peer may answer from its cache. */
  #at(revision: number, extraMs = 0): HashRequest {
    const { replica, peerClient = noPeerClient, requestTimeoutMs } = this.#dependencies;
    return (url) => peerClient.hashKv(url, replica.clusterId, revision, requestTimeoutMs + extraMs);
  }

  /**
   * Returns a request for a hash that the peer computes now. The answer is at the revision of `own`,
   * or has another compact revision and cannot be compared. With `waitsForPeer`, which needs a quorum,
   * both members first apply all committed entries. If one still lacks a revision of the other, they
   * differ.
   */
  #fresh(own: KeyValueHash, waitsForPeer = true): HashRequest {
    const { replica, peerClient, requestTimeoutMs } = this.#dependencies;
    const extraMs = Math.ceil(replica.store.size().totalBytes / minHashedBytesPerMs);
    // No member caches the hash for revision 0, which stands for its current revision.
    const current = this.#at(0, extraMs);
    return async (url) => {
      // This is a linearizable read, also on etcd.
      if (waitsForPeer) await peerClient?.downgradeEnabled(url, requestTimeoutMs);
      const first = await current(url);
      const revision = first.hashRevision || first.currentRevision;
      if (revision === own.revision) return first;
      if (waitsForPeer) {
        await replica.readIndexAsync();
        if (revision < own.revision || revision > replica.store.currentRevision) return first;
      }
      const past = await this.#at(own.revision, extraMs)(url);
      // That hash is fresh unless the peer has compacted at its revision in the meantime.
      const last = await current(url);
      return last.compactRevision === own.compactRevision ? past : last;
    };
  }

  /** Fetches each peer's hash. Never rejects. */
  #peerHashes(request: HashRequest): Promise<PeerHash[]> {
    const { replica } = this.#dependencies;
    const others = replica.members().filter((member) => member.ID !== replica.memberId);
    return Promise.all(
      others
        .filter((member) => member.peerURLs.length > 0)
        .map(({ ID, peerURLs }) => this.#fetchHash({ id: ID, urls: peerURLs }, request)),
    );
  }

  async #fetchHash(
    { id, urls }: Omit<PeerHash, "answer">,
    request: HashRequest,
  ): Promise<PeerHash> {
    const { replica, log, peerClient } = this.#dependencies;
    let error: unknown;
    for (const url of peerClient ? urls : []) {
      try {
        return { id, urls, answer: await request(url) };
      } catch (caught) {
        error = caught;
        log.warn("failed hash kv request", {
          "local-member-id": replica.memberId.toString(16),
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
