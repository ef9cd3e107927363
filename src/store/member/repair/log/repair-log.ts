// Collects the facts about a log that shows a sign of loss, and carries out the decision of
// log-decision.ts.
//
// Invariant: a doubt is durable before any evidence for it is erased, rebuilt or overwritten.

import { join } from "node:path";
import { assert } from "../../../../base/assert.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import { LogLostError } from "../../../raft/errors.ts";
import type { LogPosition } from "../../../raft/raft-log.ts";
import type { Entry } from "../../../raft/types.ts";
import { brokenSuffix, rebuildLog } from "../../../wal/create-log.ts";
import { toRefusedError, WalCorruptError } from "../../../wal/errors.ts";
import type { WalMetadata } from "../../../wal/format.ts";
import { recover, type WalContents } from "../../../wal/recover.ts";
import type { MemberOptions } from "../../replica/member-options.ts";
import { addDoubt, readDoubt } from "./doubt-marker.ts";
import { findRemains, type Inspection } from "./inspect-log.ts";
import { decideLogRepair, isAlone, type LogFacts } from "./log-decision.ts";
import type { LogReporter } from "./log-reporter.ts";

export interface RepairLogOptions
  extends Pick<MemberOptions, "autoRepair" | "rejoin" | "acceptsLogLoss" | "logDamage"> {
  readonly forceNewCluster?: boolean;
  /** Returns true if this member is the only voter after the given committed entries. */
  readonly isSoleVoter?: (committed: readonly Entry[], id: bigint | undefined) => boolean;
  /** Asks the peers for the member's ids, if no file has them any more. */
  readonly identify?: () => Promise<WalMetadata>;
}

interface Target {
  readonly disk: Disk;
  readonly folder: string;
  readonly start: LogPosition;
  readonly reporter: LogReporter;
}

/** Number of segments from earlier repairs that a member in doubt keeps for their remnants. */
const maxOlderBrokenSegments = 16;

/** Records any doubt, rebuilds the log if necessary, and resolves to contents that can be opened. */
export async function repairLog(
  { disk, folder, start, reporter }: Target,
  inspection: Inspection,
  options: RepairLogOptions,
): Promise<WalContents> {
  const { contents, record, shortening, sequence } = inspection;
  const { logDamage, rejoin = false, autoRepair = true } = options;
  const damage = [contents, logDamage].find((one) => one instanceof WalCorruptError);
  const request = rejoin ? "the member rejoins its cluster" : undefined;
  const finding = request ?? damage?.finding ?? logDamage?.finding ?? shortening?.finding;
  if (finding === undefined) return readable(contents);
  const cause = finding === shortening?.finding ? shortening.cause : undefined;
  const isKnownOutdated = rejoin || logDamage instanceof LogLostError;
  const isOutdated = isKnownOutdated || record?.isCopy === true;
  const remains = await findRemains(disk, folder, start, inspection, isOutdated);
  const { entries, hardState, doubt } = remains;
  const wasInDoubt = (await readDoubt(disk, folder)) !== undefined;
  const committed = entries.slice(0, hardState.commit - start.index);
  const isSoleVoter = !wasInDoubt && options.isSoleVoter?.(committed, remains.metadata?.nodeId);
  // Without a peer to end it, a doubt would block the member for good.
  if (rejoin && isSoleVoter) await options.identify?.();
  const isFounding = doubt.term !== undefined && doubt.term <= 1 && start.index === 0;
  const facts: LogFacts = {
    isDamaged: damage !== undefined,
    isKnownOutdated,
    extent: remains.extent,
    hasRemnants: remains.hasRemnants,
    term: isFounding ? "founding" : doubt.term === undefined ? "unknown" : "known",
    otherVoters: options.forceNewCluster ? "dropped" : isSoleVoter ? "none" : "some",
    repair: options.acceptsLogLoss ? "acceptsLoss" : autoRepair || rejoin ? "on" : "off",
  };
  const decision = decideLogRepair(facts);
  if (decision === "refuse") throw damage;
  if (decision === "keepAlone") {
    const { tail } = readable(contents);
    // A single member's directory is copied on purpose, and a torn write has its own warning.
    const isTorn = cause === "powerCut" && tail.tornEnd > tail.position;
    if (!isOutdated && !isTorn) reporter.onBeyondRepair(finding);
    return readable(contents);
  }
  const metadata = remains.metadata ?? (isAlone(facts) ? undefined : await options.identify?.());
  if (metadata === undefined) throw damage;
  reporter.onFound(finding, rejoin ? "rejoin" : cause);
  if (decision.endsWith("InDoubt")) await addDoubt(disk, folder, { ...doubt, cause });
  if (decision.startsWith("keep")) return readable(contents);
  await removeBroken(disk, folder, wasInDoubt ? maxOlderBrokenSegments : 0);
  await rebuildLog(disk, folder, sequence + 1, { metadata, start, entries, hardState }).catch(
    (error: unknown) => Promise.reject(toRefusedError(folder, error) ?? error),
  );
  const lastIndex = start.index + entries.length;
  reporter.onRebuilt(folder, lastIndex);
  // A running member that has found the damage itself knows that its database holds everything.
  if (decision === "rebuildWithLoss" && !logDamage) reporter.onWaived(lastIndex);
  return recover(disk, folder, start);
}

/** Removes the segments of earlier repairs, except for the newest `keptCount`. */
export async function removeBroken(disk: Disk, folder: string, keptCount: number): Promise<void> {
  const names = (await disk.list(folder)).filter((name) => name.endsWith(brokenSuffix));
  for (const name of names.reverse().slice(keptCount)) await disk.remove(join(folder, name));
}

function readable(contents: Inspection["contents"]): WalContents {
  assert(!(contents instanceof WalCorruptError), "a damaged log must be rebuilt or refused");
  return contents;
}
