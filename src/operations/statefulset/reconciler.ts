// Runs beside a member that has started. Every member checks once that it belongs to the recorded
// cluster. The leader also keeps the record, the user root and the membership up to date. No state
// is carried between rounds, so a new leader continues wherever the old one stopped.

import { unreachable } from "../../base/assert.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { Replica } from "../../store/member/replica/replica.ts";
import type { PeerNetwork } from "../../store/server/peer-network.ts";
import type { Member } from "../../wire/generated/rpc.ts";
import type { ClusterRecord, ControlPlane } from "./kubernetes-api.ts";
import { type Change, isSurplus, type MemberView, nextChange } from "./next-change.ts";
import { ordinalOf, ordinalsOf, type PodNames } from "./pod-names.ts";
import { probePods } from "./pod-state.ts";
import type { RootUser } from "./root-user.ts";
import { StatusLog } from "./status-log.ts";

export interface ReconcilerOptions {
  readonly names: PodNames;
  readonly intervalMs: number;
  readonly leaveTimeoutMs: number;
}

export interface ReconcilerDependencies {
  /** Returns the latest replica. It is stopped during a repair, which then replaces it. */
  readonly replica: () => Replica;
  readonly network: Pick<PeerNetwork, "get">;
  readonly controlPlane: ControlPlane;
  readonly rootUser: RootUser | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The volume holds a member of a cluster other than the recorded one. */
export class ForeignVolumeError extends ConfigError {
  constructor(clusterId: bigint, recordedId: bigint) {
    super(
      `the volume belongs to cluster ${clusterId.toString(16)}, but this StatefulSet runs cluster ${recordedId.toString(16)}`,
      { hint: "If the volume's data is not needed, delete its claim and then this pod." },
    );
  }
}

export class Reconciler {
  /** Rejects with a ForeignVolumeError, after which the member must stop. It never resolves. */
  readonly failure: Promise<never>;
  readonly #options: ReconcilerOptions;
  readonly #dependencies: ReconcilerDependencies;
  readonly #stopping = new AbortController();
  readonly #membershipStatus: StatusLog;
  readonly #rootStatus: StatusLog;
  #isRecorded = false;

  constructor(options: ReconcilerOptions, dependencies: ReconcilerDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { log, clock } = dependencies;
    this.#membershipStatus = new StatusLog("the membership has to wait", log, clock);
    this.#rootStatus = new StatusLog("cannot set up the user root", log, clock);
    this.failure = this.#run().then(() => new Promise<never>(() => {}));
    markHandled(this.failure);
  }

  /**
   * Delays a shutdown during a scale-down. Kubernetes deletes all surplus pods at once, and may
   * restart another pod at the same time, but their votes are needed until the removals commit.
   * Resolves at once in any other shutdown, and never rejects.
   */
  async awaitScaleDown(hasStopped: AbortSignal): Promise<void> {
    const { names, intervalMs, leaveTimeoutMs } = this.#options;
    const { replica, controlPlane, clock, log } = this.#dependencies;
    const deadline = clock.now() + leaveTimeoutMs;
    const status = new StatusLog("delaying the shutdown", log, clock);
    let replicas = 0;
    while (!hasStopped.aborted) {
      replicas = await controlPlane.replicas().catch(() => replicas);
      const members = replica().members();
      if (!members.some(({ peerURLs }) => isSurplus(ordinalOf(names, peerURLs), replicas))) return;
      if (clock.now() >= deadline) {
        log.warn("stopping before the scale-down has finished", { replicas });
        return;
      }
      status.report(`the cluster is shrinking to ${replicas} members`);
      await delay(clock, intervalMs / 4, hasStopped);
    }
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#dependencies.rootUser?.close();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    const { intervalMs } = this.#options;
    while (!signal.aborted) {
      let isBusy = false;
      try {
        isBusy = await this.#round();
      } catch (error) {
        if (error instanceof ForeignVolumeError) throw error;
        if (!signal.aborted) this.#membershipStatus.report(errorText(error));
      }
      await delay(this.#dependencies.clock, isBusy ? intervalMs / 8 : intervalMs, signal);
    }
  }

  /** Resolves to true if another step is likely to follow soon. */
  async #round(): Promise<boolean> {
    const { replica, controlPlane, network, rootUser } = this.#dependencies;
    const { names } = this.#options;
    if (!this.#isLeader()) {
      if (!this.#isRecorded) await this.#checkRecord();
      this.#membershipStatus.report(undefined);
      return false;
    }
    await replica().readIndexAsync();
    await rootUser?.ensure().then(
      () => this.#rootStatus.report(undefined),
      (error: unknown) => this.#rootStatus.report(errorText(error)),
    );
    const record = await this.#checkRecord();
    await this.#cancelRecovery(record);
    const replicas = await controlPlane.replicas();
    const term = replica().raftTerm;
    const members = this.#members();
    if (record.isForming && members.filter((one) => !one.isLearner).length >= replicas)
      await controlPlane.writeRecord({ ...record, isForming: false });
    const ordinals = [...ordinalsOf(replicas), ...members.flatMap((one) => one.ordinal ?? [])];
    const pods = await probePods(ordinals, names, network);
    const isCurrent = this.#isLeader() && replica().raftTerm === term;
    if (!isCurrent || votesOf(this.#members()) !== votesOf(members)) return true;
    const change = nextChange({ leaderId: replica().memberId, replicas, members, pods });
    if (change?.kind === "keep") {
      const pod = this.#nameOf(change.member);
      this.#membershipStatus.report(`removing ${pod} would leave too few running members`);
      return false;
    }
    if (change && !this.#stopping.signal.aborted) await this.#apply(change);
    this.#membershipStatus.report(undefined);
    return change !== undefined || members.some((one) => one.isLearner && one.isConnected);
  }

  /**
   * The leader fills an empty record, which follows a restore or a reinstall over old volumes.
   * Resolves to the record as it was read.
   */
  async #checkRecord(): Promise<ClusterRecord> {
    const { replica, controlPlane } = this.#dependencies;
    const { clusterId } = replica();
    const record = await controlPlane.readRecord();
    if (record.clusterId === undefined) {
      if (!this.#isLeader()) return record;
      await controlPlane.writeRecord({ ...record, clusterId });
    } else if (record.clusterId !== clusterId) {
      throw new ForeignVolumeError(clusterId, record.clusterId);
    }
    this.#isRecorded = true;
    return record;
  }

  /**
   * A cluster with a quorum needs no recovery. If the request stayed in the record, the next
   * restart of the named pod would remove all other members and lose their newest writes.
   */
  async #cancelRecovery(record: ClusterRecord): Promise<void> {
    const { replica, controlPlane, log } = this.#dependencies;
    if (record.recoverFrom === undefined) return;
    await replica().readIndexAsync();
    await controlPlane.writeRecord({ ...record, recoverFrom: undefined });
    log.warn("cleared recoverFrom, because the cluster has a quorum", { pod: record.recoverFrom });
  }

  async #apply(change: Exclude<Change, { kind: "keep" }>): Promise<void> {
    const { names } = this.#options;
    const { replica, log } = this.#dependencies;
    const { reconfigurer } = replica();
    if (change.kind === "add") {
      await reconfigurer.addMember([names.peerUrlOf(change.ordinal)], true);
      return log.info("added a learner", { pod: names.nameOf(change.ordinal) });
    }
    const { id } = change.member;
    const fields = { pod: this.#nameOf(change.member), "member-id": id.toString(16) };
    switch (change.kind) {
      case "promote":
        await reconfigurer.promoteLocally(id);
        return log.info("promoted a learner", fields);
      case "transfer":
        await reconfigurer.moveLeader(id);
        return log.info("transferred the leadership before leaving", fields);
      case "remove":
        await reconfigurer.removeMember(id);
        return log.info("removed a member", { ...fields, cause: change.cause });
      default:
        return unreachable(change);
    }
  }

  #members(): MemberView[] {
    const { replica } = this.#dependencies;
    const connected = replica()
      .peers()
      .filter((peer) => peer.activeSinceMs !== undefined);
    return replica()
      .members()
      .map((member) => ({
        id: member.ID,
        ordinal: ordinalOf(this.#options.names, member.peerURLs),
        isLearner: member.isLearner,
        isUnclaimed: isUnclaimed(member, replica()),
        isConnected: connected.some(({ id }) => id === member.ID),
      }));
  }

  #isLeader(): boolean {
    const replica = this.#dependencies.replica();
    return !replica.isStopped && replica.raftStatus().role === "leader";
  }

  #nameOf({ id, ordinal }: MemberView): string {
    return ordinal === undefined ? id.toString(16) : this.#options.names.nameOf(ordinal);
  }
}

/**
 * Returns whether an empty pod may start as this member. Once the leader has counted entries as
 * replicated to a member, Raft does not allow that member to come back without them.
 */
export function isUnclaimed(member: Member, leader: Pick<Replica, "raftStatus">): boolean {
  if (!member.isLearner || member.name !== "") return false;
  return leader.raftStatus().progress.some(({ id, match }) => id === member.ID && match === 0);
}

function votesOf(members: readonly MemberView[]): string {
  return members.map(({ id, isLearner }) => `${id}:${isLearner}`).join();
}
