// One attempt to replace a damaged database. The member acts as a witness if its log is sound, and
// installs the database that it has rebuilt, or asks its peers for one that the log can continue. If
// none sends one, a member that can serve with its damage gives up, and any other keeps asking.
//
// Invariant: no file of the damaged database is moved or removed until a complete database exists to
// replace it. If no member can be repaired, the files therefore remain for salvage.

import { basename, join } from "node:path";
import { AssertionError, assert } from "../../../../base/assert.ts";
import { anySignal, orAborted } from "../../../../base/async/abort.ts";
import { closeAndThrow } from "../../../../base/async/close-all.ts";
import { SerialQueue } from "../../../../base/async/serial-queue.ts";
import { errorText } from "../../../../base/error-text.ts";
import type { Logger } from "../../../../base/log/logger.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { delay } from "../../../../io/time/delay.ts";
import { TimeSlicer } from "../../../../io/time/time-slicer.ts";
import { NoTransport } from "../../../peer/no-peers.ts";
import type { DatabaseOffer, DatabaseRequest } from "../../../peer/types.ts";
import { majorityOf } from "../../../raft/quorum/quorum.ts";
import type { LogPosition } from "../../../raft/raft-log.ts";
import type { Backend } from "../../../storage/backend.ts";
import type { DatabaseFiles } from "../../../storage/database-files.ts";
import { finishRebuild } from "../../../wal/create-log.ts";
import { toRefusedError, WalCorruptError } from "../../../wal/errors.ts";
import type { WalSnapshot } from "../../../wal/format.ts";
import { scanLog } from "../../../wal/scan-log.ts";
import { appliedOf } from "../../apply/state-machine.ts";
import type { Damage } from "../../damage/repair-status.ts";
import { verifyTableFile } from "../../damage/verify-files.ts";
import { mebibytesToFree } from "../../disk/disk-health.ts";
import { logFolderOf } from "../../disk/member-folders.ts";
import { canReplayTo, lastSnapshotRecord, oldestStart, readLogAfter } from "../../log/log-reach.ts";
import { readVoteRecord, writeVoteRecord } from "../../log/vote-record.ts";
import { encodeConfState } from "../../membership/conf-state.ts";
import type {
  MemberDependencies,
  MemberOptions,
  TransportIdentity,
} from "../../replica/member-options.ts";
import { DatabaseDownload, maxReservedBytes } from "../../snapshot/database-download.ts";
import { databasePath } from "../../snapshot/database-swap.ts";
import { pointOf } from "../../snapshot/write-database-file.ts";
import { adviceFor, type Candidate, DonorSearch } from "../../state-transfer/donor-search.ts";
import { offerHistory } from "../../state-transfer/history-exchange.ts";
import { unavailable } from "../../state-transfer/unavailable.ts";
import type { DatabaseDamage } from "../damage-of.ts";
import { type OpenedLog, openLog } from "../log/open-log.ts";
import { findOwnMember } from "../log/rejoin.ts";
import type { RepairRecord } from "../repair-record.ts";
import { findContradiction } from "./find-contradiction.ts";
import type { Replacement } from "./replacement.ts";
import { Witness } from "./witness.ts";

export interface DatabaseRepairDependencies extends MemberDependencies {
  readonly databases: DatabaseFiles;
  readonly record: RepairRecord;
  readonly replacement: Replacement;
  readonly damage: DatabaseDamage;
  readonly progress: Damage;
  readonly repairLog: Logger;
  /** True if the member would rather serve with the damage than wait for a donor. */
  readonly mayGiveUp: boolean;
  /** True if `replacement.rebuiltFolder` holds a complete database. */
  readonly isRebuilt: boolean;
  onRemoved(): void;
}

interface Fetched extends Pick<DatabaseOffer, "raftTerm" | "sizeBytes"> {
  readonly point: WalSnapshot;
  /** The directory of the new database, unless it was downloaded. */
  readonly source?: string;
}

/** The member gives up if no peer offers a usable database, or if the downloads keep failing. */
export type RepairOutcome = "repaired" | "noDonor" | "downloadFailed";

const minRetryMs = 100;
const maxRetryMs = 2000;
const maxRecheckMs = 60_000;
const rereadLogMs = 10_000;
/** The whole damaged database is kept only if this many times its size remains free. */
const quarantineFreeFactor = 4;

export class DatabaseRepair {
  readonly #options: MemberOptions;
  readonly #dependencies: DatabaseRepairDependencies;
  readonly #memberFolder: string;
  readonly #logFolder: string;
  readonly #part: DatabaseDownload;
  readonly #abort = new AbortController();
  #start: LogPosition = { index: 0, term: 0 };
  /** The last database that the log did not continue. A concurrent append can cause that too. */
  #outdated = { index: 0, untilMs: 0 };
  #witness: Witness | undefined;
  #recheck = { atMs: 0, waitMs: minRetryMs };
  #hasShrunk = false;
  /** The donors whose data has contradicted this member's, and the first such revision of each. */
  readonly #contradictions = new Map<bigint, number>();
  /** Opens the damaged database for one task at a time. */
  readonly #reads = new SerialQueue();
  readonly #readsEnded = new AbortController();

  constructor(options: MemberOptions, dependencies: DatabaseRepairDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#memberFolder = join(options.dataDir ?? "", "member");
    this.#logFolder = logFolderOf(options);
    this.#part = new DatabaseDownload(this.#memberFolder, dependencies);
  }

  /** Rejects if the witness fails, or if the member must wait for peers that can never help. */
  async run(): Promise<RepairOutcome> {
    const { replacement, record, repairLog } = this.#dependencies;
    const peers = await this.#join();
    try {
      const result = (await this.#takeRebuilt()) ?? (await this.#fetch(peers));
      await this.#endReads();
      await (typeof result === "object" ? this.#install(result) : replacement.unmark());
      await this.#part.discard();
      if (result === "noDonor" || result === "downloadFailed") {
        this.#report("postponed, because no member has sent a sound database", true);
        await this.#witness?.close();
        return result;
      }
      const outcome =
        result === "readable"
          ? "its own files are readable again"
          : `the damaged files are in ${replacement.quarantine}`;
      repairLog.warn(`repaired the database; ${outcome}`);
      await record.countRepair();
    } catch (error) {
      await this.#endReads();
      return closeAndThrow(error, () => this.#witness?.close());
    }
    await this.#witness?.close();
    return "repaired";
  }

  abort(reason: unknown): void {
    this.#abort.abort(reason);
  }

  async #install({ point, raftTerm, sizeBytes, source }: Fetched): Promise<void> {
    const { databases, replacement, damage } = this.#dependencies;
    assert(this.#readsEnded.signal.aborted, "the damaged database must be closed before it moves");
    await (this.#witness?.adopt(point, raftTerm) ?? this.#raiseTerm(raftTerm));
    if ((await databases.freeBytes(this.#memberFolder)) < quarantineFreeFactor * sizeBytes)
      await replacement.shrink(damage);
    await replacement.commit(source);
  }

  /** The rebuilt database is older than the damaged one, so only a sound log can continue it. */
  async #takeRebuilt(): Promise<Fetched | undefined> {
    const { databases, replacement, damage, isRebuilt } = this.#dependencies;
    const source = replacement.rebuiltFolder;
    if (!isRebuilt || !this.#witness) return undefined;
    const backend = await databases.open(databasePath(source));
    const describe = async () => ({
      point: pointOf(backend),
      sizeBytes: backend.size().totalBytes,
    });
    const { point, sizeBytes } = await describe().finally(() => backend.close());
    if (!(await this.#continues(point.index))) return undefined;
    await replacement.mark(damage);
    const confState = encodeConfState(point.confState);
    return { point: { ...point, confState }, raftTerm: point.term, sizeBytes, source };
  }

  #withDamagedDatabase<Result>(use: (backend: Backend) => Promise<Result>): Promise<Result> {
    return this.#reads.run(async () => {
      this.#readsEnded.signal.throwIfAborted();
      const backend = await this.#dependencies.databases.open(databasePath(this.#memberFolder));
      return use(backend).finally(() => backend.close());
    });
  }

  #endReads(): Promise<void> {
    this.#readsEnded.abort(unavailable("it is replacing its database"));
    return this.#reads.whenIdle();
  }

  /** Lets a peer rebuild its database, which may be the only way for this member to get one. */
  async #offerHistory(
    peers: DonorSearch,
    { memberId, history }: DatabaseRequest,
    ended: AbortSignal,
  ): Promise<DatabaseOffer> {
    const { clock, damage, record } = this.#dependencies;
    if (!peers.has(memberId) || !history)
      throw new StatusError(Status.PERMISSION_DENIED, "it does not know this member");
    if (damage.kind === "hash" || record.facts.endsAlarm)
      throw unavailable("its data may be wrong");
    const { signal, dispose } = anySignal([ended, this.#readsEnded.signal]);
    const offer = (backend: Backend) =>
      offerHistory(backend.snapshot(), history, { clock, signal });
    return this.#withDamagedDatabase(offer).finally(dispose);
  }

  /** Verifies the local database again, with backoff, because a read error may have been transient. */
  async #hasRecovered(): Promise<boolean> {
    const { clock, disk, damage } = this.#dependencies;
    if (damage.kind === "hash" || clock.now() < this.#recheck.atMs) return false;
    const isReadable = await this.#withDamagedDatabase(async (backend) => {
      const isNamed = ([path]: [string, number]) => Number(basename(path) === damage.fileName);
      const files = [...(backend.tableFiles?.() ?? [])].sort((a, b) => isNamed(b) - isNamed(a));
      for (const [path, bytes] of files)
        for await (const _ of verifyTableFile(disk, path, bytes, 0))
          this.#abort.signal.throwIfAborted();
      return this.#continues(appliedOf(backend).index);
    }).catch(() => false);
    const waitMs = Math.min(2 * this.#recheck.waitMs, maxRecheckMs);
    this.#recheck = { atMs: clock.now() + waitMs, waitMs };
    return isReadable;
  }

  /** Determines this member's ids, and starts the witness if the log allows that. */
  async #join(): Promise<DonorSearch> {
    const dependencies = this.#dependencies;
    const { disk, record, createTransport } = dependencies;
    await finishRebuild(disk, this.#logFolder);
    const { index, term } = await lastSnapshotRecord(disk, this.#logFolder);
    const start = { index, term };
    this.#start = start;
    const opened = await this.#openLog();
    try {
      const ids = await this.#identify(opened);
      const peers = new DonorSearch(
        this.#options,
        dependencies,
        { ...ids, committed: start },
        record.membership,
      );
      if (!opened) return peers;
      const transport = createTransport?.(ids) ?? new NoTransport();
      const onFailed = this.abort.bind(this);
      this.#witness = new Witness(this.#options, {
        ...dependencies,
        opened,
        start,
        transport,
        peers,
        onFailed,
        offerHistory: (request, signal) => this.#offerHistory(peers, request, signal),
      });
      return peers;
    } catch (error) {
      return closeAndThrow(error, () => opened?.log.close());
    }
  }

  /** Resolves to undefined if the log needs a repair too, which must wait for the database. */
  async #openLog(): Promise<OpenedLog | undefined> {
    if (this.#options.rejoin || this.#options.logDamage) return undefined;
    const voters = this.#dependencies.record.membership.voters().map(({ ID }) => ID);
    const isSoleVoter = (_: unknown, id?: bigint) => voters.length === 1 && voters[0] === id;
    const findMember = (id: bigint) => this.#dependencies.record.membership.get(id);
    const settings = { autoRepair: false, acceptsLogLoss: false, isSoleVoter, findMember };
    const options = { ...this.#options, ...settings };
    try {
      const opened = await openLog(this.#logFolder, this.#start, options, this.#dependencies);
      if (opened.doubt && voters.length > 0) opened.doubt.voters = voters;
      return opened;
    } catch (error) {
      if (error instanceof WalCorruptError) return undefined;
      throw error;
    }
  }

  async #identify(opened: OpenedLog | undefined): Promise<TransportIdentity> {
    const { disk, record } = this.#dependencies;
    const stored =
      opened?.recovered ??
      (await readVoteRecord(disk, this.#logFolder)) ??
      (await scanLog(disk, this.#logFolder, this.#start)).metadata;
    if (stored) return { memberId: stored.nodeId, clusterId: stored.clusterId };
    const found = findOwnMember(this.#options, this.#dependencies, record.membership.list());
    return orAborted(found, this.#abort.signal);
  }

  /** Moves a damaged log to the donor's term, as `Witness.adopt` does with a sound log. */
  async #raiseTerm(term: number): Promise<void> {
    const { disk } = this.#dependencies;
    const record = await readVoteRecord(disk, this.#logFolder);
    if (record && !record.isCopy && record.term < term)
      await writeVoteRecord(disk, this.#logFolder, { ...record, term, vote: 0n });
  }

  /** Resolves to a reason if no peer sends a database, and the member continues with its own. */
  async #fetch(peers: DonorSearch): Promise<Fetched | "readable" | "noDonor" | "downloadFailed"> {
    const { clock, disk, damage, record, mayGiveUp } = this.#dependencies;
    const { signal } = this.#abort;
    await this.#part.recover(signal);
    for (let waitMs = minRetryMs; ; waitMs = Math.min(2 * waitMs, maxRetryMs)) {
      await orAborted(peers.discover(), signal);
      const candidates = await peers.probe(signal);
      signal.throwIfAborted();
      const outdated = this.#outdated;
      const donor = await this.#choose(candidates, peers.eligible(candidates, this.#part));
      if (!donor && (await this.#hasRecovered())) return "readable";
      if (mayGiveUp && !this.#hasShrunk && !peers.awaitsDonor(this.#part)) {
        // The backoff reaches its maximum after several failed downloads.
        if (waitMs === maxRetryMs && donor) return "downloadFailed";
        if (!donor && this.#contradictions.size > 0) return "downloadFailed";
        // A peer whose database is too old first gets a chance to apply more of its log.
        if (!donor && (waitMs > minRetryMs || this.#outdated === outdated)) return "noDonor";
      }
      if (!mayGiveUp || this.#hasShrunk) this.#checkSupported(candidates);
      // A peer whose log ends before the snapshot record may still have an older position.
      if (!donor && this.#outdated !== outdated)
        peers.askFor(await oldestStart(disk, this.#logFolder, this.#start));
      try {
        const fetched = donor && (await this.#download(peers, donor));
        const isTrusted = fetched && (await this.#isTrusted(donor));
        signal.throwIfAborted();
        if (isTrusted) return fetched;
      } catch (error) {
        signal.throwIfAborted();
        this.#report(
          `retrying, because the download from ${donor?.name} failed: ${errorText(error)}`,
          true,
        );
        if (isDiskFailure(error)) await record.countRepair();
        record.checkLimit(`${damage.finding}, and then ${errorText(error)}`);
      }
      await delay(clock, waitMs, signal);
    }
  }

  /** Refuses a download that contradicts this member's data, unless a majority of the voters does. */
  async #isTrusted({ id, name }: Candidate): Promise<boolean> {
    const { clock, databases, damage, record, repairLog } = this.#dependencies;
    if (damage.kind === "hash" || this.#hasShrunk) return true;
    const slicer = new TimeSlicer(clock, this.#abort.signal);
    const fetched = await databases.open(this.#part.path);
    // A database that cannot be opened has nothing to compare, unless a later attempt could open it.
    const revision = await this.#withDamagedDatabase((own) =>
      findContradiction(own, fetched, slicer),
    )
      .catch((error: unknown) => {
        if (error instanceof AssertionError || toRefusedError("", error)) throw error;
      })
      .finally(() => fetched.close());
    if (revision === undefined) return true;
    this.#contradictions.set(id, revision);
    const voters = record.membership.voters().map(({ ID }) => ID);
    const against = voters.filter((voter) => this.#contradictions.has(voter));
    const isOutvoted = against.length >= majorityOf(voters.length);
    repairLog.error(
      `the data of ${name} differs from this member's at revision ${revision}, so this member ${isOutvoted ? "yields to the majority" : "does not use it. Compare `portal endpoint hashkv --cluster`, and replace the member that differs"}`,
    );
    if (!isOutvoted) await this.#part.discard();
    return isOutvoted;
  }

  #checkSupported(candidates: readonly Candidate[]): void {
    const { finding } = this.#dependencies.damage;
    if (candidates.length > 0 && candidates.every((one) => one.isUnsupported)) {
      throw new StatusError(
        Status.DATA_LOSS,
        `Cannot repair the database: ${finding}. The other members run etcd or an earlier release of Portal, and cannot send theirs. Upgrade one of them, or empty this member's data directory and start it with --rejoin.`,
      );
    }
  }

  async #choose(
    candidates: readonly Candidate[],
    eligible: readonly Candidate[],
  ): Promise<Candidate | undefined> {
    const { donors } = this.#dependencies.damage;
    const reasons: string[] = [];
    for (const candidate of candidates) {
      const { id, name, offer, refusal } = candidate;
      if (!offer) reasons.push(`${name}: ${refusal}`);
      else if (!eligible.includes(candidate))
        reasons.push(`${name}: the download began with another member`);
      else if (donors?.includes(String(id)) === false)
        reasons.push(`${name}: its hash is unconfirmed`);
      else if (this.#contradictions.has(id))
        reasons.push(`${name}: its data differs at revision ${this.#contradictions.get(id)}`);
      else if (await this.#continues(offer.index)) return candidate;
      else reasons.push(`${name}: its database is too old for this member's log`);
    }
    const list = reasons.sort().join("; ") || "none is known, so check --initial-cluster";
    const advice = adviceFor(candidates);
    this.#report(`waiting for a member with a sound database (${list}). ${advice}`, true);
    return undefined;
  }

  /** Resolves to true if the member can open a database at `index` without giving up a sound log. */
  async #continues(index: number): Promise<boolean> {
    const nowMs = this.#dependencies.clock.now();
    if (index <= (nowMs < this.#outdated.untilMs ? this.#outdated.index : 0)) return false;
    if (index >= this.#start.index) return true;
    const read = (after: number) => readLogAfter(this.#dependencies.disk, this.#logFolder, after);
    if (canReplayTo(this.#start, { index }, (await read(index))?.entries ?? [])) return true;
    // A damaged log is rebuilt from any database.
    if (!this.#witness && !(await read(this.#start.index))) return true;
    this.#outdated = { index, untilMs: nowMs + rereadLogMs };
    return false;
  }

  /** Resolves to undefined if it has only made room for the next attempt. */
  async #download(peers: DonorSearch, donor: Candidate): Promise<Fetched | undefined> {
    const { disk, databases, replacement, damage, progress } = this.#dependencies;
    if (donor.id !== this.#part.donor) await this.#part.discard();
    await replacement.mark(damage);
    const sizeBytes = donor.offer?.sizeBytes ?? 0;
    const reservedBytes = Math.min(sizeBytes, maxReservedBytes);
    const spareBytes = async () =>
      (await databases.freeBytes(this.#memberFolder)) + this.#part.doneBytes - reservedBytes;
    if ((await spareBytes()) < sizeBytes) await disk.remove(replacement.quarantine);
    const fits = (await spareBytes()) >= sizeBytes;
    if (!fits && (this.#hasShrunk || (await spareBytes()) < 0)) {
      const mebibytes = mebibytesToFree(sizeBytes + reservedBytes);
      throw unavailable(`the disk of ${this.#memberFolder} needs ${mebibytes} MiB of free space`);
    }
    this.#report(`${fits ? "fetching" : "verifying"} the database from ${donor.name}`, false);
    progress.doneBytes = this.#part.doneBytes;
    const count = (bytes: number): void => {
      progress.doneBytes += bytes;
      progress.totalBytes = Math.max(sizeBytes, progress.doneBytes);
    };
    const held = this.#part.heldFrom(donor.id);
    try {
      return await peers.download(donor.url, held, this.#abort.signal, async (offer) => {
        if (!(await this.#continues(offer.index))) throw unavailable("its database is too old");
        if (fits) {
          const point = await this.#part.receive(donor.id, offer.chunks, count);
          return { ...offer, point: { ...point, confState: encodeConfState(point.confState) } };
        }
        // Two databases do not fit. The donor verifies every block that it sends, so a complete
        // transfer proves that a sound copy exists.
        for await (const chunk of offer.chunks) count(chunk.length);
        await replacement.shrink(damage);
        this.#hasShrunk = true;
        return undefined;
      });
    } finally {
      progress.doneBytes = progress.totalBytes = 0;
    }
  }

  #report(activity: string, isBlocked: boolean): void {
    const { progress, repairLog } = this.#dependencies;
    if (activity !== progress.activity)
      repairLog[isBlocked ? "warn" : "info"](`the repair is ${activity}`);
    Object.assign(progress, { activity, isBlocked });
  }
}

/** Returns true for an error of the local disk that more space or descriptors would not cure. */
function isDiskFailure(error: unknown): boolean {
  if (!(error instanceof StatusError)) return !toRefusedError("", error);
  return error.code === Status.INTERNAL && isDiskFailure(error.cause);
}
