// Decides the cluster version. It is the lowest version among the members, so that no member
// receives entries that it does not understand. The leader queries each member, which may be Portal
// or etcd, at its peer URLs and proposes the result.

import { repeat } from "../../../base/async/repeat.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import type { RemoteVersions } from "../../peer/peer-client.ts";
import { minClusterVersion } from "../../peer/peer-protocol.ts";
import type { DowngradeInfo, Membership } from "./membership.ts";

/** The initial cluster version if some members cannot be reached. */
const lowestVersion = "3.0.0";
const checkIntervalMs = 4000;

export interface VersionMonitorDependencies {
  readonly clock: Clock;
  readonly membership: Membership;
  readonly memberId: bigint;
  readonly logger?: Logger;
  /** This member's server version. */
  readonly version: string;
  isLeader(): boolean;
  /**
   * Queries a member at its peer URLs. Resolves to undefined if it does not answer, and never
   * rejects.
   */
  versionsOf(member: Member): Promise<RemoteVersions | undefined>;
  /** Proposes the cluster version. The next check retries after a failure. */
  setClusterVersion(version: string): Promise<unknown>;
  /** Proposes the end of a downgrade. The next check retries after a failure. */
  endDowngrade(): Promise<unknown>;
}

/**
 * Compares the major and minor numbers of two versions. Returns undefined if either cannot be
 * parsed.
 */
export function compareVersions(a: string, b: string): number | undefined {
  const left = partsOf(a);
  const right = partsOf(b);
  if (!left || !right) return undefined;
  return left[0] - right[0] || left[1] - right[1];
}

/** Returns true for a known version that precedes the oldest etcd that can apply Portal's entries. */
export function isTooOld(version = ""): boolean {
  return (compareVersions(version, minClusterVersion) ?? 0) < 0;
}

/** Throws if one of the `members` has answered with a server version before 3.5. */
export function refuseOldMembers(
  members: readonly Member[],
  answers: readonly ({ readonly server: string } | undefined)[],
): void {
  const at = answers.findIndex((one) => isTooOld(one?.server));
  if (at < 0) return;
  throw new StatusError(
    Status.FAILED_PRECONDITION,
    `Cannot join the cluster: ${nameOf(members[at] as Member)} runs etcd ${answers[at]?.server}, which would crash on Portal's log entries. If you added this member, remove it with \`etcdctl member remove\`, or start etcd in its place if the cluster needs its vote. Then upgrade every member to etcd 3.5 or later, or stop all members and convert them in place.`,
  );
}

/** Names a member in a message. One that has never started has no name yet. */
export function nameOf({ ID, name }: Member): string {
  return `member ${name || ID.toString(16)}`;
}

/**
 * Resets the patch number, so that "3.7.3" becomes "3.7.0". Returns undefined for an invalid
 * version.
 */
export function clusterVersionOf(version: string): string | undefined {
  const parts = partsOf(version);
  return parts && `${parts[0]}.${parts[1]}.0`;
}

/**
 * Returns the only version that a cluster at `version` can be downgraded to, the previous minor
 * version.
 */
export function downgradeTargetOf(version: string): string | undefined {
  const parts = partsOf(version);
  return parts && `${parts[0]}.${parts[1] - 1}.0`;
}

/**
 * Returns the cluster version to propose, or undefined if it should not change. `servers` holds
 * each member's version, or undefined for a member that did not answer.
 */
export function nextClusterVersion(
  current: string,
  servers: readonly (string | undefined)[],
  downgrade: DowngradeInfo,
): string | undefined {
  const lowest = lowestOf(servers);
  if (current === "") return lowest ?? lowestVersion;
  if (lowest === undefined) return undefined;
  if (downgrade.enabled) {
    const target = clusterVersionOf(downgrade.targetVersion);
    if (target === undefined || target === clusterVersionOf(current)) return undefined;
    const isOneDown = target === downgradeTargetOf(current) && target === downgradeTargetOf(lowest);
    return isOneDown ? target : undefined;
  }
  const sameMajor = partsOf(lowest)?.[0] === partsOf(current)?.[0];
  return sameMajor && (compareVersions(current, lowest) ?? 0) < 0 ? lowest : undefined;
}

function lowestOf(servers: readonly (string | undefined)[]): string | undefined {
  let lowest: string | undefined;
  for (const server of servers) {
    const version = server === undefined ? undefined : clusterVersionOf(server);
    if (version === undefined) return undefined;
    if (lowest === undefined || (compareVersions(version, lowest) ?? 0) < 0) lowest = version;
  }
  return lowest;
}

function partsOf(version: string): readonly [number, number] | undefined {
  const match = /^(\d+)\.(\d+)(\.\d+)?([-+].*)?$/.exec(version);
  return match ? [Number(match[1]), Number(match[2])] : undefined;
}

/**
 * Checks the members' versions when this member becomes the leader, and every 4 s while it leads.
 */
export class VersionMonitor {
  readonly #dependencies: VersionMonitorDependencies;
  #timer: Timer | undefined;
  #isStopped = false;
  #checking: Promise<void> | undefined;

  constructor(dependencies: VersionMonitorDependencies) {
    this.#dependencies = dependencies;
  }

  start(): void {
    this.#timer = repeat(this.#dependencies.clock, checkIntervalMs, () => void this.check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /**
   * Runs a check, or joins the one in progress. Call it when the first entry of this leader's term
   * is applied.
   */
  check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  async #check(): Promise<void> {
    const { membership, version } = this.#dependencies;
    if (this.#isStopped || !this.#dependencies.isLeader()) return;
    // The cluster version cannot rise above this member's, so the other members' versions matter
    // only during a downgrade.
    const isHighest = compareVersions(membership.clusterVersion, version) === 0;
    if (isHighest && !membership.downgrade.enabled) return;
    const servers = await this.#queryVersions();
    if (this.#isStopped || !this.#dependencies.isLeader() || servers.some(isTooOld)) return;
    const next = nextClusterVersion(membership.clusterVersion, servers, membership.downgrade);
    try {
      if (next !== undefined) await this.#dependencies.setClusterVersion(next);
      else if (this.#isDowngraded(servers)) {
        const version = { "cluster-version": membership.clusterVersion };
        this.#dependencies.logger
          ?.named("version/monitor")
          .info("the cluster has been downgraded", version);
        await this.#dependencies.endDowngrade();
      }
    } catch {
      // This member lost its leadership or its quorum. The current leader repeats the check.
    }
  }

  #queryVersions(): Promise<(string | undefined)[]> {
    const { membership, memberId, version } = this.#dependencies;
    return Promise.all(
      membership.list().map(async (member) => {
        if (member.ID === memberId) return version;
        return (await this.#dependencies.versionsOf(member))?.server;
      }),
    );
  }

  #isDowngraded(servers: readonly (string | undefined)[]): boolean {
    const { enabled, targetVersion } = this.#dependencies.membership.downgrade;
    if (!enabled) return false;
    return servers.every(
      (server) => server !== undefined && compareVersions(server, targetVersion) === 0,
    );
  }
}
