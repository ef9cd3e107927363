// Opens the log of a member whose database is open. The database tells whether there are peers to
// repair from, and where they are.

import { join } from "node:path";
import { latin1Bytes } from "../../../../base/bytes.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import { ConfChange } from "../../../../wire/generated/raft.ts";
import type { Member } from "../../../../wire/generated/rpc.ts";
import { formatId } from "../../../peer/peer-protocol.ts";
import type { LogPosition } from "../../../raft/raft-log.ts";
import { type Entry, EntryType } from "../../../raft/types.ts";
import type { Backend } from "../../../storage/backend.ts";
import { DatabaseDamagedError } from "../../../storage/errors.ts";
import { MetaKey } from "../../apply/state-machine.ts";
import { lastSnapshotRecord, readLogAfter } from "../../log/log-reach.ts";
import { readVoteRecord } from "../../log/vote-record.ts";
import { Membership } from "../../membership/membership.ts";
import { sameUrlTexts } from "../../membership/same-urls.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import { databasePath } from "../../snapshot/database-swap.ts";
import { RepairRecord } from "../repair-record.ts";
import { readDoubt } from "./doubt-marker.ts";
import { type OpenedLog, openLog } from "./open-log.ts";
import { findOwnMember } from "./rejoin.ts";

export interface MemberLogSource {
  /** The WAL directory. */
  readonly folder: string;
  readonly backend: Backend;
  readonly applied: LogPosition;
}

export interface MemberLog extends OpenedLog {
  /** The members that a peer has named, if this member had to ask. */
  readonly knownMembers: readonly Member[];
}

export async function openMemberLog(
  { folder, backend, applied }: MemberLogSource,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<MemberLog> {
  let knownMembers: readonly Member[] = [];
  const identify = async (patienceMs?: number) => {
    const stored = membershipOf(backend, options).list();
    const found = await findOwnMember(options, dependencies, stored, patienceMs);
    knownMembers = found.members;
    return { nodeId: found.memberId, clusterId: found.clusterId };
  };
  const isSoleVoter = (committed: readonly Entry[], id: bigint | undefined) =>
    isOnlyVoter(membershipOf(backend, options, committed), options, id);
  const checkDatabase = () => checkNotOutdated(dependencies.disk, folder, applied, options);
  const { membership } = await new RepairRecord(options, dependencies).load();
  const findMember = (id: bigint) => knownMembers.find(({ ID }) => ID === id) ?? membership.get(id);
  const opened = await openLog(
    folder,
    applied,
    { ...options, identify, isSoleVoter, checkDatabase, findMember },
    dependencies,
  );
  const { doubt, recovered } = opened;
  // If no peer answers now, the member learns of them when they contact it.
  if (doubt && recovered.lastIndex === 0 && knownMembers.length === 0)
    await identify(0).catch(() => {});
  if (doubt && knownMembers.length > 0)
    doubt.voters = knownMembers.filter(({ isLearner }) => !isLearner).map(({ ID }) => ID);
  return { ...opened, knownMembers };
}

/**
 * Resolves to true if a directory without a WAL belongs to a cluster member that may repair it. An
 * interrupted restore does not, because its members have never published their client URLs.
 */
export async function hasLostLog(
  { folder, backend }: MemberLogSource,
  hasData: boolean,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<boolean> {
  if (options.rejoin || (await readDoubt(dependencies.disk, folder))) return true;
  if (!hasData || options.autoRepair === false || options.forceNewCluster) return false;
  const membership = membershipOf(backend, options);
  const record = await readVoteRecord(dependencies.disk, folder);
  if (isOnlyVoter(membership, options, record?.nodeId)) return false;
  const hasPublished = membership.list().some(({ clientURLs }) => clientURLs.length > 0);
  return hasPublished || record !== undefined || isKnownMember(folder, options, dependencies);
}

/** Resolves to true if a flag or a file besides the WAL and the database shows an earlier run. */
export async function isKnownMember(
  folder: string,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<boolean> {
  const { disk } = dependencies;
  if (options.rejoin || (await readDoubt(disk, folder))) return true;
  if ((await new RepairRecord(options, dependencies).load()).facts.ids) return true;
  return options.initialCluster.length > 1 && (await readVoteRecord(disk, folder)) !== undefined;
}

/** Rejects if the log belongs to another member than the rest of the directory does. */
export async function checkOwnLog(
  { folder, backend, applied }: MemberLogSource,
  { recovered }: OpenedLog,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<void> {
  if (applied.index === 0 || options.forceNewCluster) return;
  const { facts, membership: recorded } = await new RepairRecord(options, dependencies).load();
  const { clusterState, initialCluster, name, peerUrls } = options;
  const refuse = (problem: string): never => {
    const text = `Cannot open ${folder}: it is the log of member ${formatId(recovered.nodeId)}, but ${problem}. Put this member's own files back, or check --data-dir and --wal-dir.`;
    throw new StatusError(Status.FAILED_PRECONDITION, text);
  };
  const members = membershipOf(backend, options, recovered.entries).list();
  const named = members.find((one) => one.name === name);
  // A member that has never had a peer has no repair record.
  const isSingle = clusterState === "new" && initialCluster.length === 1 && members.length === 1;
  const owner = facts.ids ? BigInt(facts.ids[0]) : isSingle && named?.ID;
  if (owner && owner !== recovered.nodeId)
    refuse(`the database belongs to member ${formatId(owner)}`);
  const hasOtherPlace = members.some((one) => one !== named && one.ID === recovered.nodeId);
  if (named && hasOtherPlace && sameUrlTexts(named.peerURLs, [...peerUrls].sort()))
    refuse(`the name and the peer URLs are those of member ${formatId(named.ID)}`);
  const isRecorded = ({ ID }: Member) => ID === owner || recorded.get(ID) || recorded.isRemoved(ID);
  if (owner && recorded.get(owner) && !members.some(isRecorded))
    refuse("the database is from another cluster");
}

export function membershipOf(
  backend: Backend,
  options: MemberOptions,
  committed: readonly Entry[] = [],
): Membership {
  const membership = new Membership(backend.get("meta", latin1Bytes(MetaKey.members)), options);
  for (const { type, data } of committed)
    if (type === EntryType.confChange) membership.applyConfChange(ConfChange.decode(data));
  return membership;
}

function isOnlyVoter(
  membership: Membership,
  { initialCluster, clusterState }: MemberOptions,
  id: bigint | undefined,
): boolean {
  const [first, second] = membership.voters();
  if (first === undefined) return initialCluster.length === 1 && clusterState === "new";
  return second === undefined && first.ID === (id ?? first.ID);
}

/** Rejects if a WAL that cannot be read from `applied` is sound from a later snapshot record on. */
async function checkNotOutdated(
  disk: Disk,
  folder: string,
  applied: LogPosition,
  { dataDir = "" }: MemberOptions,
): Promise<void> {
  const { index } = await lastSnapshotRecord(disk, folder);
  if (index <= applied.index || !(await readLogAfter(disk, folder, index))) return;
  const problem = `the log relies on a database up to entry ${index}, but this one holds data up to entry ${applied.index}`;
  throw new DatabaseDamagedError(databasePath(join(dataDir, "member")), 0, problem);
}
