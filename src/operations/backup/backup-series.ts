// Keeps the backups in one folder up to date. Each round extends the server's chain or starts a new
// one, and then applies the retention rule. A round derives everything from the folder's listing, so
// it does not matter whether earlier rounds ran in this process, in another one, or were killed.

import { errorText } from "../../base/error-text.ts";
import type { Client } from "../../client/client.ts";
import {
  BackupError,
  HistoryCompactedError,
  isDamage,
  SourceError,
  UnreadableBackupError,
  withBackupErrors,
} from "./backup-errors.ts";
import type { LastBackup } from "./backup-metrics.ts";
import { marks, parseBackupName } from "./backup-names.ts";
import { Catalog } from "./catalog.ts";
import {
  type Chain,
  type ClusterIdentity,
  chainsOf,
  endRevision,
  endTime,
  identityOf,
  isSameCluster,
  latestChain,
  startTime,
} from "./chain.ts";
import { ChainAudit } from "./chain-audit.ts";
import type { Source, Verdict } from "./majority.ts";
import { mayHaveExpired, planRetention, type RetentionRule } from "./retention.ts";
import {
  type BackupContext,
  baseOf,
  type Destination,
  mark,
  saveFull,
  saveIncrement,
  warnIfUndecided,
} from "./save-backup.ts";
import { isOutage, Sources } from "./sources.ts";
import type { Storage } from "./storage.ts";
import {
  authRevisionOf,
  checkSameStore,
  type IncrementBase,
  OtherStoreError,
} from "./take-increment.ts";

export interface SeriesOptions extends RetentionRule {
  readonly folder: string;
  /** The lowest revision at which a cluster may start a chain beside those of other clusters. */
  readonly newClusterFrom?: number;
}

/** A chain that the server's history continues. */
interface Continuation {
  readonly chain: Chain;
  readonly base: IncrementBase;
  /** True if the chain was due for a comparison, but no member's hash could be compared with it. */
  readonly isUncompared: boolean;
}

/** The chain that holds the store's present state after a round. */
interface CurrentChain {
  readonly full: Chain["full"];
  readonly revision: number;
}

/** While deletions fail, the newest full backup is read again at this interval, not in every round. */
const reverifyIntervalMs = 60 * 60 * 1_000;

export class BackupSeries {
  /** The path of the full backup whose chain the last good round extended or started. */
  currentFull: string | undefined;
  /** True if the last round failed because no member could serve it. */
  isClusterUnavailable = false;
  /** The number of rounds that found the history after the last backup compacted. */
  historyGaps = 0;
  readonly #options: SeriesOptions;
  readonly #context: BackupContext;
  readonly #storage: Storage;
  readonly #catalog: Catalog;
  readonly #destination: Destination;
  readonly #sources: Sources;
  readonly #audit: ChainAudit;
  #base: IncrementBase | undefined;
  #last: LastBackup | undefined;
  #needsNewChain = false;
  /** The last full backup that was read again, because a test or a comparison failed. */
  #suspected: string | undefined;
  #mayHaveUploads = true;
  /** A restore lowers the auth revision, so a warning counts only for its own full backup. */
  #warnedOf: { path: string; authRevision: number } | undefined;
  /** The full backup that was verified for a deletion that has not finished. */
  #verified: { path: string; sha256: string; timeMs: number } | undefined;

  constructor(options: SeriesOptions, storage: Storage, context: BackupContext) {
    this.#options = options;
    this.#context = context;
    this.#storage = storage;
    this.#catalog = new Catalog(storage, options.folder, (message) => this.#warn(message));
    this.#destination = { storage, path: options.folder, temporaryName: "next-backup.tmp" };
    this.#sources = new Sources(context.note);
    this.#audit = new ChainAudit(this.#destination);
  }

  /** The last good backup. A round that finds the store unchanged renews its time. */
  get last(): LastBackup | undefined {
    return this.#last;
  }

  /** Sets `last` from the stored backups, without contacting the server. */
  loadLast(): Promise<void> {
    return withBackupErrors(async () => {
      await this.#catalog.refresh();
      const chain = await this.#latestChain();
      const offsetMs = this.#storage.nowMs() - Date.now();
      this.#last = chain && { timeMs: endTime(chain) - offsetMs, revision: endRevision(chain) };
    });
  }

  /** Makes the next round take a full backup. */
  startNewChain(): void {
    this.#needsNewChain = true;
  }

  /** Runs one round. Rejects with an OperationError. */
  update({ skipsRetention = false } = {}): Promise<void> {
    this.isClusterUnavailable = false;
    return withBackupErrors(async () => {
      const lock = await this.#storage.lock(this.#options.folder);
      try {
        await this.#catalog.refresh();
        await this.#context.withClient((cluster) => this.#round(cluster, skipsRetention));
      } catch (error) {
        this.#mayHaveUploads = true;
        throw error;
      } finally {
        await lock.release();
      }
    });
  }

  async #round(cluster: Client, skipsRetention: boolean): Promise<void> {
    let attempts = 0;
    try {
      await this.#sources.use(cluster, async (source) => {
        // The attempt with another source may have saved an increment, or rejected a chain.
        if (attempts++ > 0) await this.#catalog.refresh();
        const current = await this.#backUp(source);
        if (this.#mayHaveUploads) await this.#abortUploads(current);
        if (!skipsRetention) await this.#applyRetention(source.client, current);
      });
    } catch (error) {
      this.isClusterUnavailable = isOutage(error);
      // The member may be away for a repair.
      if (this.isClusterUnavailable) this.#audit.endPause();
      throw error;
    }
  }

  async #backUp(source: Source): Promise<CurrentChain> {
    // A restore test may fail during this round, and the next round then handles that.
    const needsNewChain = this.#needsNewChain;
    // A damaged full backup must not count towards --keep.
    if (needsNewChain && this.currentFull) {
      await this.#provesDamaged(this.currentFull).catch((error: unknown) => {
        if (!(error instanceof UnreadableBackupError)) throw error;
      });
    }
    const from = await this.#continuation(source);
    if (from === undefined) return this.#startChain(source);
    if (needsNewChain || (await this.#isFullDue(source.client, from.chain))) {
      return this.#startChain(source).catch(async (error: unknown) => {
        // A member whose disk has no room for a snapshot can still provide increments.
        await this.#extendChain(source, from).catch(() => {});
        throw error;
      });
    }
    const current = await this.#extendChain(source, from).catch((error: unknown) => {
      if (!(error instanceof HistoryCompactedError)) throw error;
      this.historyGaps += 1;
      this.#context.note(`${error.message}; starting a new chain with a full backup`);
      return this.#startChain(source);
    });
    if (!from.isUncompared || current.full !== from.chain.full) return current;
    // A compaction, which often precedes a repair, may have passed only the chain's previous end.
    this.#audit.endPause();
    await this.#catalog.refresh();
    return (await this.#continuation(source)) ? current : this.#startChain(source);
  }

  async #startChain(source: Source): Promise<CurrentChain> {
    const timeMs = Date.now();
    const { full, verdict } = await saveFull(this.#context, source, this.#destination);
    this.#audit.record({ full, increments: [] }, full.term, verdict);
    this.#mayHaveUploads = true;
    this.#needsNewChain = false;
    this.#catalog.forgetUnreadable();
    return this.#record(timeMs, { full, revision: full.revision }, verdict?.kind !== "undecided");
  }

  async #extendChain(source: Source, { chain, base }: Continuation): Promise<CurrentChain> {
    const timeMs = Date.now();
    const taken = await saveIncrement(this.#context, source, base, this.#destination);
    if (!taken && this.currentFull === undefined)
      await this.#context.report({ kind: "none", revision: base.since });
    if (taken?.verdict.kind === "undecided") this.#audit.isDisputed ||= taken.verdict.isDisputed;
    this.#warnOfAuthChange(chain, taken?.end.authRevision ?? (await authRevisionOf(source.client)));
    const revision = taken?.end.revision ?? base.since;
    return this.#record(timeMs, { full: chain.full, revision }, (taken?.end ?? base).isConfirmed);
  }

  /**
   * Only a full backup holds users and roles. A change does not start one automatically, because a
   * few changes in a row would then displace all older chains under --keep.
   */
  #warnOfAuthChange({ full }: Chain, authRevision: number): void {
    const known = this.#warnedOf?.path === full.path ? this.#warnedOf : full;
    if (authRevision <= known.authRevision) return;
    this.#warnedOf = { path: full.path, authRevision };
    this.#context.note(
      `warning: users or roles have changed since ${full.path}, and a restore would undo those changes`,
      "run `portal backup full` on this location to save them",
    );
  }

  #record(timeMs: number, current: CurrentChain, isConfirmed?: boolean): CurrentChain {
    this.#last = { timeMs, revision: current.revision, isConfirmed };
    this.currentFull = current.full.path;
    return current;
  }

  async #latestChain(): Promise<Chain | undefined> {
    const backups = await this.#catalog.recent();
    const latest = latestChain(chainsOf(backups));
    const end = latest ? endRevision(latest) : 0;
    // Without this check, credentials that cannot read would take a full backup in every round.
    const unreadable = backups.damaged.find(
      ({ path, error }) => !isDamage(error) && (parseBackupName(path)?.revision ?? 0) > end,
    );
    if (unreadable === undefined) return latest;
    // A lifecycle rule may have archived the chain of an idle store, so a due chain still starts.
    const { fullEveryMs = Number.POSITIVE_INFINITY } = this.#options;
    if (this.#catalog.isOlderThan(this.#storage.nowMs() - fullEveryMs)) return undefined;
    this.#catalog.forgetUnreadable();
    throw unreadable.error;
  }

  /**
   * Finds the chain to extend. That is the one with the highest revision, unless `portal backup
   * full` has started a chain for a restored or different cluster. Resolves to undefined if a new
   * chain must start. Rejects with an OtherStoreError if the folder has no chain for this server.
   */
  async #continuation(source: Source): Promise<Continuation | undefined> {
    const { client } = source;
    const latest = await this.#latestChain();
    if (latest === undefined) return undefined;
    try {
      return await this.#continue(source, latest);
    } catch (error) {
      if (!(error instanceof OtherStoreError)) throw error;
      // The comparison used rows of a full backup, which have no checksum of their own.
      if (latest.increments.length === 0 && (await this.#provesDamaged(latest.full.path)))
        return this.#continuation(source);
      const cluster = await identify(client);
      const [newest] = chainsOf(await this.#catalog.all())
        .filter((chain) => !chain.full.isRejected && isSameCluster(identityOf(chain), cluster))
        .sort((a, b) => startTime(b) - startTime(a) || a.full.revision - b.full.revision);
      if (this.currentFull === undefined) this.#last = undefined;
      if (newest !== undefined)
        return this.#continue(source, newest).catch((why) => this.#onMismatch(source, newest, why));
      const { header } = await client.kv.count("\0");
      if (header.revision < (this.#options.newClusterFrom ?? Number.POSITIVE_INFINITY)) throw error;
      return undefined;
    }
  }

  /** Verifies a full backup, but not again in each round of a failure that persists. */
  async #provesDamaged(path: string): Promise<boolean> {
    const isDamaged = this.#suspected !== path && !(await this.#catalog.verify(path));
    this.#suspected = path;
    return isDamaged;
  }

  async #continue(source: Source, chain: Chain): Promise<Continuation | undefined> {
    const end = chain.increments.at(-1) ?? chain.full;
    if (this.#base?.previous?.sha256 !== end.sha256) {
      this.#base = await baseOf(this.#storage, end).catch(async (error) => {
        // The file was damaged after it was first read. The next round does without it.
        if (error instanceof BackupError) await this.#catalog.verify(end.path);
        throw error;
      });
    }
    const base = this.#base as IncrementBase;
    const { term } = await checkSameStore(source.client, base);
    const isDue = !this.#audit.isConfirmed(chain, term) && this.#audit.isDue;
    const verdict = isDue ? await this.#audit.compare(source, chain) : undefined;
    if (verdict) {
      if (isContradicted(verdict)) return this.#reject(chain);
      this.#audit.record(chain, term, verdict);
      if (this.currentFull === undefined || this.#last?.isConfirmed || verdict.isDisputed)
        warnIfUndecided(this.#context, `the chain of ${chain.full.path}`, verdict);
    }
    const isConfirmed = this.#audit.isConfirmed(chain, term);
    // Credentials that cannot delete leave the mark, and the next increment then overrides it.
    if (isConfirmed) await this.#unmark(chain.full).catch(() => {});
    return {
      chain,
      base: { ...base, term, isConfirmed },
      isUncompared: verdict?.isShared === false,
    };
  }

  /**
   * Handles a member that has the chain's cluster ID but not its last changes. Either the member is
   * wrong, or the chain is, or the cluster has lost writes, or it is another cluster after all.
   */
  async #onMismatch(source: Source, chain: Chain, error: unknown): Promise<undefined> {
    if (!(error instanceof OtherStoreError)) throw error;
    const verdict = await this.#audit.compare(source, chain);
    if (verdict.kind === "confirmed")
      throw new SourceError(error.message, "back up another member", verdict.urls);
    const { raftTerm, revision } = (await source.client.kv.count("\0")).header;
    // A loss of writes raises the term, whereas a restore or a new cluster starts counting again.
    const term = chain.increments.at(-1)?.end.term ?? chain.full.term ?? Number.POSITIVE_INFINITY;
    const mayBeWrong = !this.#audit.isConfirmed(chain, term) && revision >= endRevision(chain);
    // The chain's end may have been compacted, so the mismatch counts unless a member shares it.
    const isExplained = (raftTerm > term || mayBeWrong) && !verdict.isShared;
    if (!isExplained || !(await this.#audit.isRelated(source, chain))) throw error;
    return this.#reject(chain);
  }

  /** The mark comes first, so that no restore picks the chain even if no new one can be started. */
  async #reject({ full }: Chain): Promise<undefined> {
    await mark(this.#destination, full, "rejected");
    this.#last = undefined;
    this.#context.note(
      `warning: the cluster no longer has the data in the chain of ${full.path}, as after a repair or a loss of writes; rejected that chain and starting a new one`,
      "that chain is kept, and may hold the only copy of writes that the cluster has lost; `portal restore --chain` restores it",
    );
  }

  async #unmark({ path, isUnconfirmed }: Chain["full"]): Promise<void> {
    if (isUnconfirmed) await this.#storage.remove(path + marks.unconfirmed.suffix);
  }

  /** An unchanged store gets no new full backup, so copies of it never displace older backups. */
  async #isFullDue(client: Client, chain: Chain): Promise<boolean> {
    const { fullEveryMs } = this.#options;
    if (fullEveryMs === undefined) return false;
    if (this.#storage.nowMs() - startTime(chain) < fullEveryMs) return false;
    if ((await client.kv.count("\0")).header.revision > chain.full.revision) return true;
    return (await authRevisionOf(client)) > chain.full.authRevision;
  }

  /**
   * Aborts the uploads that killed commands left. An upload that is still in flight is aborted only
   * if a stored backup has made it redundant, and its command then starts it again.
   */
  async #abortUploads({ full, revision }: CurrentChain): Promise<void> {
    this.#mayHaveUploads = false;
    await this.#storage
      .abortUploads(
        this.#options.folder,
        (name) => name.revision <= (name.kind === "full" ? full.revision : revision),
      )
      .catch((error) => this.#warn(errorText(error)));
  }

  async #applyRetention(client: Client, current: CurrentChain): Promise<void> {
    const rule = this.#options;
    if (rule.keep === undefined && rule.keepForMs === undefined) return;
    // An older chain may be the only right one.
    if (this.#audit.isDisputed) return;
    const catalog = this.#catalog;
    const { path } = current.full;
    if (!(await catalog.recent()).fulls.some((full) => full.path === path)) await catalog.refresh();
    const nowMs = this.#storage.nowMs();
    if (!mayHaveExpired((await catalog.recent()).fulls, rule, nowMs)) return;
    const context = { cluster: await identify(client), current: path, nowMs };
    await catalog.refresh();
    const { expired, newest } = planRetention(await catalog.all(), rule, context);
    if (expired.length === 0 || newest === undefined) return;
    await this.#verifyNewest(newest, nowMs);
    for (const backup of expired) {
      if (!("header" in backup)) await this.#unmark(backup);
      await this.#storage.remove(backup.path);
    }
    this.#verified = undefined;
    const files = expired.map((backup) => backup.path);
    await this.#context.report({ kind: "deleted", files });
  }

  async #verifyNewest({ path, sha256 }: Chain["full"], nowMs: number): Promise<void> {
    const last = this.#verified;
    if (last?.path === path && last.sha256 === sha256 && nowMs - last.timeMs < reverifyIntervalMs)
      return;
    if (!(await this.#catalog.verify(path))) {
      throw new BackupError(
        `no old backups were deleted, because ${path} is damaged`,
        "delete that file and its increments",
      );
    }
    this.#verified = { path, sha256, timeMs: nowMs };
  }

  #warn(message: string): void {
    this.#context.note(`warning: ${message}`);
  }
}

/** Without a majority, a chain is in doubt if every member that could be compared has other data. */
function isContradicted({ isDisputed, isShared }: Verdict): boolean {
  return isDisputed && !isShared;
}

async function identify(client: Client): Promise<ClusterIdentity> {
  const { header, members } = await client.cluster.memberList();
  return { id: header.clusterId.toString(16), memberIds: members.map(({ id }) => id.toString(16)) };
}
