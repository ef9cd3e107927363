// Detects corruption by comparing this member's KV hash with those of its peers. The checks run
// before the member serves, periodically, and for recent compactions. The rules and log messages
// match etcd's, and the peers may be etcd members.

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import { EtcdErrors, isEtcdError } from "../../../wire/errors.ts";
import type { KeyValueHash } from "../../mvcc/history-hash.ts";
import {
  compareCompactionHashes,
  comparePeriodicHashes,
  type PeerHash,
} from "./corruption-rules.ts";

/** The member and network operations that the checks use. */
export interface CheckedMember {
  readonly memberId: bigint;
  readonly requestTimeoutMs: number;
  readonly log: Logger;
  currentRevision(): number;
  /**
   * Hashes the store up to `revision`, or up to the current revision for 0. Yields to the event
   * loop while it works.
   */
  hash(revision: number): Promise<KeyValueHash>;
  /** Returns the hashes that were recorded for the most recent compactions. */
  compactionHashes(): readonly KeyValueHash[];
  /** Fetches each peer's hash up to `revision`. Never rejects. */
  peerHashes(revision: number): Promise<readonly PeerHash[]>;
  /**
   * Waits until this member has applied everything that was committed before the call. Rejects if
   * the linearizable read fails.
   */
  catchUp(): Promise<void>;
  raiseCorrupt(id: bigint): void;
}

/**
 * Thrown when the member's data differs from its peers' data, so that it must not serve clients.
 */
export class DataInconsistencyError extends Error {
  override readonly name = "DataInconsistencyError";

  constructor(memberId: bigint) {
    super(`${hex(memberId)} found data inconsistency with peers`);
  }
}

export class CorruptionChecks {
  readonly #member: CheckedMember;
  /** The newest compaction revision at which all members had the same hash. */
  #checkedRevision = 0;

  constructor(member: CheckedMember) {
    this.#member = member;
  }

  /**
   * Runs the check before the member serves, skipping unreachable peers. Rejects with
   * DataInconsistencyError on a mismatch.
   */
  async initial(): Promise<void> {
    const { memberId, log, requestTimeoutMs } = this.#member;
    const local = { "local-member-id": hex(memberId) };
    const timeout = formatDuration(requestTimeoutMs);
    log.info("starting initial corruption check", { ...local, timeout });
    const own = await this.#member.hash(0);
    const fields = {
      ...local,
      "local-member-revision": own.revision,
      "local-member-compact-revision": own.compactRevision,
      "local-member-hash": own.hash,
    };
    let mismatches = 0;
    for (const { id, urls, answer, error } of await this.#member.peerHashes(own.revision)) {
      const remote = { "remote-peer-id": hex(id), "remote-peer-endpoints": urls };
      if (!answer) {
        const message = messageFor(error);
        if (message !== undefined) log.warn(message, { ...fields, ...remote, error });
        continue;
      }
      if (answer.hash === own.hash) continue;
      const isComparable = answer.compactRevision === own.compactRevision;
      if (isComparable) mismatches++;
      const what = isComparable ? "hash" : "compact revision";
      log.warn(`found different ${what} values from remote peer`, {
        ...fields,
        ...remote,
        "remote-peer-revision": answer.currentRevision,
        "remote-peer-compact-revision": answer.compactRevision,
        "remote-peer-hash": answer.hash,
      });
    }
    if (mismatches > 0) throw new DataInconsistencyError(memberId);
    log.info("initial corruption checking passed; no corruption", local);
  }

  /** Runs the periodic check on the leader. Rejects if the check could not be completed. */
  async periodic(): Promise<void> {
    const { memberId: id, log } = this.#member;
    const before = await this.#member.hash(0);
    const peers = await this.#member.peerHashes(before.revision);
    await this.#member.catchUp();
    const after = await this.#member.hash(0);
    const currentRevision = Math.max(after.revision, this.#member.currentRevision());
    const findings = comparePeriodicHashes({ id, before, after, currentRevision }, peers);
    for (const { message, fields } of findings) log.warn(message, fields);
    if (findings[0]) this.#member.raiseCorrupt(findings[0].id);
    const checked = peers.filter((peer) => peer.answer !== undefined).length;
    log.info("finished peer corruption check", { "number-of-peers-checked": checked });
  }

  /**
   * Runs the compaction hash check on the leader. It is cheap, because every member computed these
   * hashes while compacting.
   */
  async compactions(): Promise<void> {
    const { memberId, log, requestTimeoutMs } = this.#member;
    const timeout = formatDuration(requestTimeoutMs);
    log.info("starting compact hash check", { "local-member-id": hex(memberId), timeout });
    const hashes = [...this.#member.compactionHashes()]
      .filter((hash) => hash.revision > this.#checkedRevision)
      .sort((a, b) => b.revision - a.revision);
    let checked = 0;
    for (const hash of hashes) {
      checked++;
      const peers = await this.#member.peerHashes(hash.revision);
      if (peers.length > 0 && this.#compare(hash, peers)) break;
    }
    log.info("finished compaction hash check", { "number-of-hashes-checked": checked });
  }

  /**
   * Compares the hashes of one compaction. Returns false if some peers had no comparable hash, so
   * that an older compaction should be tried.
   */
  #compare(own: KeyValueHash, peers: readonly PeerHash[]): boolean {
    const { memberId, log } = this.#member;
    const { verdict, skipped } = compareCompactionHashes(memberId, own, peers);
    const leader = { "leader-id": hex(memberId) };
    const total = { "number-of-peers": peers.length };
    for (const { id, reason } of skipped) {
      log.warn("Skipped peer's hash", { ...total, ...leader, "peer-id": hex(id), reason });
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
    for (const id of verdict.corrupt) this.#member.raiseCorrupt(id);
    for (const { hash, members } of verdict.groups) {
      log.error("Detected compaction hash mismatch", {
        ...fields,
        "peer-hash": hash,
        "peer-ids": members.map(hex).join(", "),
        "quorum-exist": verdict.hasQuorum,
      });
    }
    return true;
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

function hex(id: bigint): string {
  return id.toString(16);
}
