// Looks for signs that a WAL has lost something, and works out what remains. It changes no file.

import { join } from "node:path";
import { errorText } from "../../../../base/error-text.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import type { HarmlessCause } from "../../../raft/doubt/evidence.ts";
import { continuation } from "../../../raft/doubt/remnants.ts";
import { isBefore, type LogPosition } from "../../../raft/raft-log.ts";
import type { Entry, HardState } from "../../../raft/types.ts";
import { WalCorruptError } from "../../../wal/errors.ts";
import { type SegmentName, segmentFileName, type WalMetadata } from "../../../wal/format.ts";
import { listSegments, recover, type WalContents } from "../../../wal/recover.ts";
import { type LogScan, scanLog } from "../../../wal/scan-log.ts";
import {
  type FoundVoteRecord,
  isAnotherFile,
  readVoteRecord,
  voteRecordPath,
} from "../../log/vote-record.ts";
import type { DoubtFacts } from "./doubt-marker.ts";
import type { LogFacts } from "./log-decision.ts";

export interface Inspection {
  /** The log's contents, or the reason why it cannot be opened as it is. */
  readonly contents: WalContents | WalCorruptError;
  readonly record: FoundVoteRecord | undefined;
  readonly isRecordDamaged: boolean;
  readonly shortening: Shortening | undefined;
  readonly lacksLastSegment: boolean;
  /** The highest sequence number that a segment has had. */
  readonly sequence: number;
}

/** A sign that the log may once have been longer than its files show. */
interface Shortening {
  readonly finding: string;
  readonly cause?: HarmlessCause;
}

export interface Remains extends Pick<LogFacts, "extent" | "hasRemnants"> {
  readonly metadata: WalMetadata | undefined;
  /** The entries that continue the database. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  readonly doubt: DoubtFacts;
}

export async function inspectLog(
  disk: Disk,
  folder: string,
  start: LogPosition,
): Promise<Inspection> {
  const record = await readVoteRecord(disk, folder);
  const isRecordDamaged = !record && (await disk.exists(voteRecordPath(folder)));
  const last = (await listSegments(disk, folder)).at(-1);
  const sequence = Math.max(last?.sequence ?? 0, record?.sequence ?? 0);
  const found = { record, isRecordDamaged, sequence };
  if (last === undefined || last.sequence < sequence) {
    const advice = last || record ? "" : "; if its volume is not mounted, mount that and restart";
    const contents = new WalCorruptError(folder, 0, `the last segment is missing${advice}`);
    return { ...found, contents, shortening: undefined, lacksLastSegment: true };
  }
  const from = { index: start.index, term: start.term || undefined };
  const contents = await recover(disk, folder, from).catch((error: unknown) => {
    if (error instanceof WalCorruptError) return error;
    if ((error as NodeJS.ErrnoException).syscall !== "read") throw error;
    return new WalCorruptError(folder, 0, errorText(error));
  });
  const owner = contents instanceof WalCorruptError ? undefined : contents.recovered.nodeId;
  if (record && owner && owner !== record.nodeId) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot open ${folder}: it has files of member ${owner.toString(16)} and of member ${record.nodeId.toString(16)}. Put this member's own files back, or empty the data directory and start with --rejoin.`,
    );
  }
  const shortening = await findShortening(disk, folder, last, { ...found, contents });
  return { ...found, contents, shortening, lacksLastSegment: false };
}

async function findShortening(
  disk: Disk,
  folder: string,
  { sequence, firstIndex }: SegmentName,
  { contents, record, isRecordDamaged }: Omit<Inspection, "shortening" | "lacksLastSegment">,
): Promise<Shortening | undefined> {
  const path = join(folder, segmentFileName(sequence, firstIndex));
  const noted = record?.sequence === sequence ? record : undefined;
  const tail = contents instanceof WalCorruptError ? undefined : contents.tail;
  // Neither a power cut nor a move takes back bytes that were durable.
  if (tail && noted && tail.position < noted.segmentBytes)
    return { finding: `${path} has shrunk from ${noted.segmentBytes} to ${tail.position} bytes` };
  if (record?.isCopy)
    return { finding: `${folder} is a copy, which may be outdated`, cause: "move" };
  if (noted && (await isAnotherFile(disk, path, noted.segmentCreatedAt)))
    return { finding: `${path} is a copy, which may be outdated` };
  if (contents instanceof WalCorruptError) return undefined;
  const { position, tornEnd, isCutShort } = contents.tail;
  if (tornEnd > position)
    return { finding: `${path} has an incomplete record at byte ${position}`, cause: "powerCut" };
  // etcd and earlier releases keep no vote record, and their logs can end anywhere.
  const isStale = record && record.term < (contents.recovered.hardState?.term ?? 0);
  if (!isCutShort || isStale || !(record || isRecordDamaged)) return undefined;
  return { finding: `${path} ends abruptly at byte ${position}`, cause: "powerCut" };
}

/** Reads past the damage. `isOutdated` means that the whole directory may be an old one. */
export async function findRemains(
  disk: Disk,
  folder: string,
  start: LogPosition,
  { contents, record, shortening, lacksLastSegment, sequence }: Inspection,
  isOutdated: boolean,
): Promise<Remains> {
  const scan = await scanLog(disk, folder, start);
  const chain = entriesAfter(scan, start);
  const end = chain.at(-1) ?? start;
  const commit = Math.max(scan.commit, start.index, (lacksLastSegment && record?.commit) || 0);
  const markedBytes = record?.sequence === sequence ? record.segmentBytes : 0;
  const isTailSound = shortening === undefined && !isOutdated && scan.tailBytes >= markedBytes;
  // Unreadable entries at the end cost nothing if the database holds exactly those.
  const isCovered = scan.last.index + scan.maxLost === start.index && scan.last.term <= start.term;
  const hasEnd =
    !lacksLastSegment && (isCovered || (scan.maxLost === 0 && scan.last.index >= commit));
  const isEndKnown = isTailSound && hasEnd;
  const reached = { index: scan.last.index + Math.min(1, scan.minLost), term: scan.last.term };
  // The sectors of a torn write can arrive in any order, so they do not show what the log has held.
  const held = contents instanceof WalCorruptError && isBefore(end, reached) ? reached : end;
  const isReadToEnd = hasEnd && held === end && end.index >= commit;
  // With only some of its founding entries, the member would assume the wrong voters.
  const entries = isReadToEnd || end.term > 1 ? chain : [];
  const { term, vote } = [
    record,
    { term: Math.max(end.term, scan.last.term), vote: 0n },
  ].reduce<Vote>(laterVote, scan.hardState ?? { term: 0, vote: 0n });
  const isTermKnown =
    !isOutdated && (record?.term === term || (isEndKnown && scan.isHardStateLast));
  const usable = Math.min(isReadToEnd ? commit : scan.soundCommit, start.index + entries.length);
  return {
    metadata: record ?? scan.metadata,
    entries,
    hardState: { term, vote, commit: Math.max(start.index, usable) },
    hasRemnants: scan.entries.size > entries.length,
    extent: isReadToEnd ? (isTailSound ? "whole" : "readable") : "partial",
    doubt: {
      term: isTermKnown ? term : undefined,
      held,
      isEndKnown,
      commit,
      commitTerm: scan.commitTerm,
    },
  };
}

function entriesAfter(scan: LogScan, { index, term }: LogPosition): Entry[] {
  const first = scan.entries.get(index + 1);
  const chain = continuation(
    scan.entries,
    { index, term: first?.previousTerm ?? term },
    Number.POSITIVE_INFINITY,
  );
  // A gap can hide a change of term. The final log contains `index` if it has committed that far.
  const isFinal =
    scan.maxLost === 0 && scan.commit >= index && chain.at(-1)?.index === scan.last.index;
  return first?.previousTerm === term || (isFinal && (first?.previousTerm ?? 0) > term)
    ? chain
    : [];
}

type Vote = Pick<HardState, "term" | "vote">;

export function laterVote(a: Vote, b: Vote | undefined): Vote {
  return b && (b.term > a.term || (b.term === a.term && a.vote === 0n)) ? b : a;
}
