// Looks for a remedy while a cluster member serves with a damaged database. The member is suspended
// only once there is one, because it could otherwise wait for peers that are all waiting too:
//
// - A peer with a sound database has answered a probe. `DatabaseRepair` then downloads it.
// - Otherwise the member has rebuilt its own database (database-rebuild.ts). It is then a donor for
//   the others.
//
// A peer may not have noticed its own damage yet. The download then reveals it, and this member resumes.
// The member that notices last finds no donor, so some member serves throughout.
//
// Members begin to rebuild one election timeout apart, and the leader last. Usually only the first one
// has to, and the cluster keeps its leader until another member is sound.

import { AssertionError } from "../../../../base/assert.ts";
import { anySignal, orAborted } from "../../../../base/async/abort.ts";
import { errorText } from "../../../../base/error-text.ts";
import type { Logger } from "../../../../base/log/logger.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { delay } from "../../../../io/time/delay.ts";
import { TimeSlicer } from "../../../../io/time/time-slicer.ts";
import type { HistorySpan } from "../../../mvcc/import-export/history-pages.ts";
import { noAbsences } from "../../../raft/doubt/absences.ts";
import type { DatabaseFiles } from "../../../storage/database-files.ts";
import { maxSalvageLogBytes } from "../../damage/damage-containment.ts";
import { lacksSpace, mebibytesToFree } from "../../disk/disk-health.ts";
import { logFolderOf } from "../../disk/member-folders.ts";
import { isContinuedByLog } from "../../log/log-reach.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import type { MemberReplica } from "../../replica/member-replica.ts";
import { maxReservedBytes } from "../../snapshot/database-download.ts";
import { buildNextDatabase, installNextDatabase } from "../../snapshot/database-swap.ts";
import { adviceFor, type Candidate, DonorSearch } from "../../state-transfer/donor-search.ts";
import { type PeerPage, receiveHistory } from "../../state-transfer/history-exchange.ts";
import { unavailable } from "../../state-transfer/unavailable.ts";
import { readAbsences } from "../log/absence-files.ts";
import type { RepairRecord } from "../repair-record.ts";
import { DatabaseRebuild } from "./database-rebuild.ts";
import { type PinnedState, withPinnedState } from "./pinned-state.ts";
import type { Replacement } from "./replacement.ts";

/**
 * `download` and `install` return to the damaged database if they fail. `wait` does not, because that
 * database has fallen too far behind the log.
 */
export type Remedy = "download" | "install" | "wait";

export interface OnlineRepairDependencies extends MemberDependencies {
  readonly replica: MemberReplica;
  readonly databases: DatabaseFiles;
  readonly record: RepairRecord;
  readonly replacement: Replacement;
  readonly repairLog: Logger;
  /** Aborts when the replica stops. */
  readonly signal: AbortSignal;
  /** The member asks for no download before this time, because the last one has failed. */
  readonly downloadAtMs: number;
  /** Called synchronously before the replica is failed. */
  onRemedy(remedy: Remedy): void;
}

/** After a rebuild has failed, the member waits this many times as long as it took. */
const pausePerRebuild = 4;

export class OnlineRepair {
  readonly #options: MemberOptions;
  readonly #dependencies: OnlineRepairDependencies;
  #rebuildAtMs: number | undefined;
  #rebuildError: unknown;
  #attempts = 0;

  constructor(options: MemberOptions, dependencies: OnlineRepairDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Resolves once the replica has stopped and nothing reads its database. Never rejects. */
  async run(): Promise<void> {
    const { clock, replica, signal, repairLog } = this.#dependencies;
    const { containment } = replica.repairParts;
    const pause = (ms?: number) =>
      containment.worsened.waitAtMost(clock, ms, { signal, unref: true });
    while (!signal.aborted) {
      if (!containment.damage) {
        this.#rebuildAtMs = this.#rebuildError = undefined;
        await pause();
      }
      const flushedIndex = replica.store.consistentIndex;
      // Peers that are damaged too have a moment to notice, unless this member is of no use meanwhile.
      const isUrgent = replica.store.unapplied && this.#rebuildAtMs === undefined;
      if (!isUrgent || !containment.isRepairable) await pause(this.#options.electionTimeoutMs / 2);
      if (signal.aborted || !containment.isRepairable) continue;
      await this.#round(flushedIndex).catch((error: unknown) => {
        if (error instanceof AssertionError) replica.fail(error);
        else if (!signal.aborted) repairLog.warn("failed to look for a donor", { error });
      });
    }
  }

  async #round(flushedIndex: number): Promise<void> {
    const { clock, replica, record, signal, downloadAtMs } = this.#dependencies;
    const { memberId, clusterId, membership, store, appliedIndex: index } = replica;
    const { stateMachine, containment, log } = replica.repairParts;
    const ids = membership.list().map(({ ID }) => ID);
    const rank = replica.isLeader ? ids.length : ids.filter((id) => id < memberId).length;
    this.#rebuildAtMs ??= clock.now() + rank * this.#options.electionTimeoutMs;
    const request = { memberId, clusterId, committed: { index, term: stateMachine.appliedTerm } };
    const peers = new DonorSearch(this.#options, this.#dependencies, request, record.membership);
    for (const member of membership.list()) peers.add(member);
    const candidates = await peers.probe(signal, flushedIndex);
    // With this little space, a download could not even take the place of the damaged files.
    const isFull = (await this.#freeBytes()) < Math.min(store.size().inUseBytes, maxReservedBytes);
    for (const { id, offer } of isFull || clock.now() < downloadAtMs ? [] : candidates)
      if (
        offer &&
        (offer.index >= Math.max(1, flushedIndex) || (await this.#reaches(offer.index)))
      ) {
        await this.#awaitTurn([]);
        return this.#suspend("download", id);
      }
    if (clock.now() >= this.#rebuildAtMs && (await this.#tryRebuild(peers, candidates))) {
      await this.#awaitTurn(candidates);
      return this.#suspend("install");
    }
    const isFarBehind =
      log.bytesAfter(store.consistentIndex) >= maxSalvageLogBytes ||
      store.memtableBytes >= 2 * store.maxBacklogBytes;
    if (containment.stall && isFarBehind) return this.#suspend("wait");
    const isBlocked = isFull || this.#rebuildError !== undefined;
    containment.isEverywhere = isBlocked && candidates.every(({ isDamaged }) => isDamaged);
    if (!signal.aborted && containment.damage)
      containment.reportRepair(this.#describe(candidates, isFull), isBlocked);
  }

  /** Names the obstacle, and the least disruptive step that removes it. */
  #describe(candidates: readonly Candidate[], isFull: boolean): string {
    const { clock, replica, downloadAtMs } = this.#dependencies;
    const { isEverywhere } = replica.repairParts.containment;
    const error = this.#rebuildError;
    if (isFull || lacksSpace(error))
      return `waiting for disk space: this member needs ${mebibytesToFree(this.#neededBytes())} MiB of free space, and then repairs itself`;
    const obstacle =
      clock.now() < downloadAtMs
        ? "the last download failed"
        : "its database is too old for this member's log";
    const reasons = candidates.map(({ name, refusal }) => `${name}: ${refusal ?? obstacle}`);
    const list = isEverywhere ? "all are damaged" : reasons.sort().join("; ");
    const activity = `waiting for a member with a sound database (${list})`;
    if (error === undefined) return activity;
    const { finding = errorText(error), code } = error as { finding?: string; code?: unknown };
    // A stalled member applies neither the writes nor the compaction.
    const advice =
      isEverywhere && code === Status.NOT_FOUND && !replica.store.unapplied
        ? "Keep the cluster running, put or delete the keys that cannot be read, and then run `portal compact`"
        : adviceFor(candidates);
    return `${activity}, and cannot rebuild its own: ${finding}. ${advice}`;
  }

  #neededBytes(): number {
    const { totalBytes } = this.#dependencies.replica.store.size();
    return totalBytes + Math.min(totalBytes, maxReservedBytes);
  }

  /**
   * Waits for a while if one of `candidates` is suspended, because long rebuilds can end at the same
   * moment. A new leader also waits until it has recorded the absent voters.
   */
  async #awaitTurn(candidates: readonly Candidate[]): Promise<void> {
    const { clock, signal, peerClient } = this.#dependencies;
    const { electionTimeoutMs, heartbeatMs } = this.#options;
    const running = candidates.filter(({ offer, isDamaged }) => offer || isDamaged);
    const endMs = clock.now() + 3 * electionTimeoutMs;
    for (; clock.now() < endMs && !signal.aborted; await delay(clock, heartbeatMs, signal)) {
      // A member without a replica refuses this request.
      const asked = running.map(({ url }) => peerClient?.members(url, electionTimeoutMs));
      const answers = await orAborted(Promise.allSettled(asked), signal);
      const areRunning = answers.every(({ status }) => status === "fulfilled");
      if (areRunning && !(await this.#hasUnrecordedAbsence())) return;
    }
  }

  /**
   * Returns true if this member leads, and a voter has neither answered nor been recorded as absent in
   * its term. If the term ended now, a member whose directory has moved would wait for that voter.
   */
  async #hasUnrecordedAbsence(): Promise<boolean> {
    const { disk, replica, signal } = this.#dependencies;
    const { raw } = replica.repairParts;
    const { progress } = raw.status();
    const silent = progress.filter((one) => !one.isLearner && one.match === 0 && !one.recentActive);
    if (silent.length === 0) return false;
    const stored = readAbsences(disk, logFolderOf(this.#options), true).catch(() => noAbsences);
    const { term, matches } = await orAborted(stored, signal);
    return term !== raw.term || silent.some(({ id }) => !matches.has(id));
  }

  #freeBytes(): Promise<number> {
    return this.#dependencies.databases.freeBytes(this.#dependencies.replacement.folder);
  }

  async #reaches(index: number): Promise<boolean> {
    return (
      index > 0 && isContinuedByLog(this.#dependencies.disk, logFolderOf(this.#options), index)
    );
  }

  async #suspend(remedy: Remedy, donor?: bigint): Promise<void> {
    const { disk, replica, replacement, signal, onRemedy } = this.#dependencies;
    const { containment } = replica.repairParts;
    // A failed replica cannot vote for its successor, which may need that vote.
    if (replica.isLeader && donor !== undefined) {
      await replica.reconfigurer.moveLeader(donor, this.#options.electionTimeoutMs).catch(() => {});
      // A donor that is stopping hands the leadership back.
      await this.#awaitTurn([]);
    }
    if (signal.aborted || !containment.damage || !containment.isRepairable)
      return disk.remove(replacement.rebuiltFolder);
    onRemedy(remedy);
    replica.fail(containment.damage);
  }

  /** Resolves to true when the rebuilt database is durable. */
  async #tryRebuild(peers: DonorSearch, candidates: readonly Candidate[]): Promise<boolean> {
    const { clock, disk, replica, replacement } = this.#dependencies;
    const startedMs = clock.now();
    const { signal, dispose } = anySignal([
      this.#dependencies.signal,
      replica.donor.databaseClosed,
    ]);
    const slicer = new TimeSlicer(clock, signal);
    // Each attempt begins with another peer, in case one has sent wrong data.
    const first = this.#attempts++ % candidates.length;
    const sources = [...candidates.slice(first), ...candidates.slice(0, first)];
    const fetchPage = (span: HistorySpan) => fetchFromAny(peers, sources, span, signal);
    const mayOmit = replica.repairParts.containment.isEverywhere;
    try {
      await withPinnedState(replica, { slicer, signal }, (state) =>
        this.#rebuild(state, new DatabaseRebuild({ state, slicer, fetchPage, mayOmit })),
      );
      return true;
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      await disk.remove(replacement.rebuiltFolder).catch(() => {});
      const pauseMs = pausePerRebuild * (clock.now() - startedMs);
      this.#rebuildAtMs = clock.now() + Math.max(this.#options.electionTimeoutMs, pauseMs);
      this.#rebuildError = error;
      return false;
    } finally {
      dispose();
    }
  }

  async #rebuild({ metadata }: PinnedState, rebuild: DatabaseRebuild): Promise<void> {
    const { disk, databases, replica, replacement, repairLog } = this.#dependencies;
    const { containment } = replica.repairParts;
    const folder = replacement.rebuiltFolder;
    const { totalBytes } = replica.store.size();
    await disk.remove(folder);
    if ((await this.#freeBytes()) < this.#neededBytes())
      throw new StatusError(Status.RESOURCE_EXHAUSTED, "the disk lacks the space");
    await rebuild.prepare();
    if (!containment.damage) throw unavailable("it is no longer damaged");
    const progress = containment.reportRepair("rebuilding the database", false);
    progress.totalBytes = totalBytes;
    const onProgress = (share: number) => {
      progress.doneBytes = Math.round(share * totalBytes);
    };
    try {
      await buildNextDatabase(databases, folder, (backend) => rebuild.build(backend, onProgress));
      await installNextDatabase(databases, folder);
    } finally {
      progress.doneBytes = progress.totalBytes = 0;
    }
    const fields = { index: metadata.consistentIndex, "fetched-pages": rebuild.fetchedPages };
    repairLog.warn("rebuilt the database, because no member could send a sound one", fields);
  }
}

/** The peer that answers moves to the front, so that one that hangs delays only the first page. */
async function fetchFromAny(
  peers: DonorSearch,
  sources: Candidate[],
  span: HistorySpan,
  signal: AbortSignal,
): Promise<PeerPage> {
  const reasons: string[] = [];
  for (const [at, { name, url }] of sources.entries()) {
    try {
      const page = await peers.fetchHistory(url, span, signal, (one) => receiveHistory(one, span));
      sources.unshift(...sources.splice(at, 1));
      return page;
    } catch (error) {
      signal.throwIfAborted();
      reasons.push(`${name}: ${errorText(error)}`);
    }
  }
  const message = `no member can supply revision ${span.main} (${reasons.sort().join("; ")})`;
  throw new StatusError(Status.NOT_FOUND, message);
}
