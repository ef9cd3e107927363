// Opens a member's WAL, and repairs it if it is damaged. docs/internals/repair.md has the design.

import { closeAndThrow } from "../../../../base/async/close-all.ts";
import { type Absences, noAbsences } from "../../../raft/doubt/absences.ts";
import type { LogDoubt } from "../../../raft/doubt/doubt.ts";
import type { LogPosition } from "../../../raft/raft-log.ts";
import { brokenSuffix } from "../../../wal/create-log.ts";
import { WalCorruptError } from "../../../wal/errors.ts";
import type { WalMetadata } from "../../../wal/format.ts";
import { scanLog } from "../../../wal/scan-log.ts";
import { Wal, type WalRecovered } from "../../../wal/wal.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import { readAbsences, writeAbsences } from "./absence-files.ts";
import { readDoubt, removeDoubt } from "./doubt-marker.ts";
import { GuardedLog } from "./guarded-log.ts";
import { inspectLog, laterVote } from "./inspect-log.ts";
import { LogReporter, type LogReporterOptions } from "./log-reporter.ts";
import { type RepairLogOptions, removeBroken, repairLog } from "./repair-log.ts";

export interface OpenLogOptions
  extends RepairLogOptions,
    LogReporterOptions,
    Pick<MemberOptions, "walSegmentBytes" | "maxWals" | "hasBlockingWrites"> {
  /** Rejects if the log cannot be read from the start only because the database is outdated. */
  readonly checkDatabase?: () => Promise<void>;
}

export type OpenLogDependencies = Pick<
  MemberDependencies,
  "disk" | "clock" | "logger" | "repairStatus" | "reserve"
>;

export interface OpenedLog {
  readonly log: GuardedLog;
  readonly recovered: WalRecovered;
  /** The Raft core must get this very object, because it may fill in the term. */
  readonly doubt: LogDoubt | undefined;
  readonly absences: Absences;
}

/** Creates the WAL of a member that has never taken part in its cluster. */
export async function createGuardedLog(
  folder: string,
  metadata: WalMetadata,
  { walSegmentBytes: segmentBytes, maxWals, hasBlockingWrites }: OpenLogOptions,
  dependencies: OpenLogDependencies,
): Promise<GuardedLog> {
  const { disk, clock } = dependencies;
  await removeBroken(disk, folder, 0);
  // The terms of a new cluster must not be confused with those of an earlier one.
  if (await disk.exists(folder)) await writeAbsences(disk, folder, noAbsences);
  const wal = await Wal.create(
    { folder, ...metadata, segmentBytes, maxWals, hasBlockingWrites },
    forWal(dependencies),
  );
  const log = new GuardedLog({ folder, metadata, hardState: undefined }, { disk, clock, wal });
  await log.record().catch((error) => closeAndThrow(error, () => log.close()));
  return log;
}

/**
 * Opens the WAL after `start`, which is the database's position. Rejects with WalCorruptError, and
 * changes nothing, if it is damaged and repair is off or no other member can have what was lost.
 */
export async function openLog(
  folder: string,
  start: LogPosition,
  options: OpenLogOptions,
  dependencies: OpenLogDependencies,
): Promise<OpenedLog> {
  const { disk, clock } = dependencies;
  const reporter = new LogReporter(options, dependencies);
  const inspection = await inspectLog(disk, folder, start);
  if (inspection.contents instanceof WalCorruptError && !options.rejoin)
    await options.checkDatabase?.();
  const contents = await repairLog({ disk, folder, start, reporter }, inspection, options);
  const { nodeId, clusterId, entries, hardState: written } = contents.recovered;
  const facts = await readDoubt(disk, folder);
  const absences = await readAbsences(disk, folder, !facts || facts.term !== undefined);
  // A founder whose first write never finished must bootstrap at term 1, whatever its record says.
  const recorded = written || facts ? inspection.record : undefined;
  const { term, vote } = laterVote(written ?? { term: 0, vote: 0n }, recorded);
  const isWaived = facts && options.forceNewCluster;
  const isSettled = facts?.term !== undefined && (entries.at(-1) ?? start).term > facts.term;
  let doubt: LogDoubt | undefined;
  if (facts && !isWaived && !isSettled) {
    const { entries: remnants } = await scanLog(disk, folder, start, brokenSuffix);
    const callbacks = reporter.onDoubt(facts.cause);
    doubt = { ...facts, ...callbacks, remnants, acceptsLoss: options.acceptsLogLoss };
  }
  const { walSegmentBytes: segmentBytes, maxWals, hasBlockingWrites } = options;
  const wal = await Wal.resume(
    { folder, segmentBytes, maxWals, hasBlockingWrites },
    forWal(dependencies),
    contents,
  );
  const hardState = term === 0 ? written : { term, vote, commit: written?.commit ?? 0 };
  const log = new GuardedLog(
    { folder, metadata: { nodeId, clusterId }, hardState, doubt },
    { disk, clock, wal, onDoubtEnded: () => reporter.onRepaired() },
  );
  try {
    // A crash can leave either copy of the vote behind the other.
    if (hardState && (term !== written?.term || vote !== written.vote))
      await wal.append([], hardState, false);
    await log.record();
    if (facts && !doubt) await removeDoubt(disk, folder);
  } catch (error) {
    return closeAndThrow(error, () => log.close());
  }
  // A first start can be killed between creating the record and writing it.
  if (inspection.isRecordDamaged && written) reporter.onRecordRewritten(folder);
  if (isWaived) reporter.onWaived((entries.at(-1) ?? start).index);
  else if (!doubt) reporter.onRepaired();
  return { log, recovered: { ...contents.recovered, hardState }, doubt, absences };
}

function forWal(dependencies: OpenLogDependencies): OpenLogDependencies {
  return { ...dependencies, disk: dependencies.reserve?.disk ?? dependencies.disk };
}
