// The cluster's membership: the members and their attributes, the ids of removed members, and the
// cluster version. Only applied commands change it, so it is identical on all members at the same
// log index. It is stored as one row of the meta table.

import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import { type ConfChange, ConfChangeType } from "../../../wire/generated/raft.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { type ChangeContext, parseChangeContext } from "../../../wire/member-json.ts";

interface StoredMember {
  readonly id: string;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

interface Stored {
  readonly clusterVersion: string;
  readonly members: readonly StoredMember[];
  readonly removed?: readonly string[];
  readonly downgrade?: DowngradeInfo;
}

export interface DowngradeInfo {
  readonly enabled: boolean;
  /** The version to downgrade to, such as "3.6.0". Empty if no downgrade is enabled. */
  readonly targetVersion: string;
}

/** The effect of an applied membership change, which the transport uses to update its peers. */
export type MembershipEffect =
  | {
      readonly kind: "added" | "updated";
      readonly id: bigint;
      readonly peerUrls: readonly string[];
    }
  | { readonly kind: "promoted" | "removed"; readonly id: bigint };

export interface AppliedConfChange {
  /** The error for the proposer if the change was rejected. */
  readonly refusal: EtcdError | undefined;
  readonly effect: MembershipEffect | undefined;
  /**
   * The change to pass to the Raft core. A rejected change has node id 0, which the core ignores.
   */
  readonly change: ConfChange;
}

export interface MembershipOptions {
  /** Maximum number of learners in the cluster. */
  readonly maxLearners: number;
}

const noDowngrade: DowngradeInfo = { enabled: false, targetVersion: "" };

export class Membership {
  readonly #members = new Map<bigint, Member>();
  readonly #removed = new Set<bigint>();
  readonly #options: MembershipOptions;
  #learners = 0;
  #clusterVersion = "";
  #downgrade = noDowngrade;

  constructor(stored: Uint8Array | undefined, options: MembershipOptions = { maxLearners: 1 }) {
    this.#options = options;
    this.load(stored);
  }

  /** Replaces the membership with a stored one, for example after a snapshot is installed. */
  load(stored: Uint8Array | undefined): void {
    this.#members.clear();
    this.#learners = 0;
    this.#removed.clear();
    this.#clusterVersion = "";
    this.#downgrade = noDowngrade;
    if (!stored) return;
    const plain = JSON.parse(Buffer.from(stored).toString()) as Stored;
    this.#clusterVersion = plain.clusterVersion;
    this.#downgrade = plain.downgrade ?? noDowngrade;
    for (const id of plain.removed ?? []) this.#removed.add(BigInt(id));
    for (const member of plain.members) {
      this.#put({
        ID: BigInt(member.id),
        name: member.name,
        peerURLs: [...member.peerUrls],
        clientURLs: [...member.clientUrls],
        isLearner: member.isLearner,
      });
    }
  }

  /**
   * Replaces the current and removed members with those from a snapshot file. Also clears the
   * cluster version and the downgrade state.
   */
  restore(from: {
    readonly members: readonly Member[];
    readonly removed: readonly bigint[];
  }): void {
    this.load(undefined);
    for (const member of from.members) this.#put(member);
    for (const id of from.removed) this.#removed.add(id);
  }

  /** The cluster version, such as "3.7.0". Empty until the cluster has agreed on one. */
  get clusterVersion(): string {
    return this.#clusterVersion;
  }

  get downgrade(): DowngradeInfo {
    return this.#downgrade;
  }

  /** Returns all members, sorted by id. */
  list(): readonly Member[] {
    return [...this.#members.values()].sort((a, b) => (a.ID < b.ID ? -1 : 1));
  }

  /** Returns the voting members, sorted by id. */
  voters(): readonly Member[] {
    return this.list().filter((member) => !member.isLearner);
  }

  /** Returns true if member `id` is the only voter. There may be learners. */
  isOnlyVoter(id: bigint): boolean {
    return this.voters().length === 1 && this.voters()[0]?.ID === id;
  }

  get(id: bigint): Member | undefined {
    return this.#members.get(id);
  }

  /**
   * Returns true if the member is a learner. This runs for every RPC, so it skips the lookup when
   * the cluster has no learners.
   */
  isLearner(id: bigint): boolean {
    return this.#learners > 0 && this.#members.get(id)?.isLearner === true;
  }

  /** Returns the ids of removed members in ascending order. */
  removed(): readonly bigint[] {
    return [...this.#removed].sort((a, b) => (a < b ? -1 : 1));
  }

  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  /**
   * Returns the reason why `change` is invalid for the current membership, or undefined if it is
   * valid.
   */
  validate(change: ConfChange): EtcdError | undefined {
    const id = change.nodeId ?? 0n;
    if (this.#removed.has(id)) return EtcdErrors.memberNotFound;
    const member = this.#members.get(id);
    switch (change.type ?? ConfChangeType.ConfChangeAddNode) {
      case ConfChangeType.ConfChangeAddNode:
      case ConfChangeType.ConfChangeAddLearnerNode: {
        const context = contextOf(change);
        if (context.isPromote) {
          if (!member) return EtcdErrors.memberNotFound;
          return member.isLearner ? undefined : EtcdErrors.memberNotLearner;
        }
        if (member) return EtcdErrors.memberExists;
        if (this.#usesOneOf(context.peerUrls, id)) return EtcdErrors.peerUrlExists;
        const isLearner =
          change.type === ConfChangeType.ConfChangeAddLearnerNode && context.isLearner;
        return isLearner ? this.checkLearnerLimit(1) : undefined;
      }
      case ConfChangeType.ConfChangeRemoveNode:
        if (!member) return EtcdErrors.memberNotFound;
        // A cluster without voters could never commit anything again, including the addition of a
        // voter.
        return !member.isLearner && this.voters().length === 1
          ? EtcdErrors.notEnoughStartedMembers
          : undefined;
      case ConfChangeType.ConfChangeUpdateNode:
        if (!member) return EtcdErrors.memberNotFound;
        return this.#usesOneOf(contextOf(change).peerUrls, id)
          ? EtcdErrors.peerUrlExists
          : undefined;
      default:
        throw new Error(`the log contains a configuration change of unknown type ${change.type}`);
    }
  }

  /** Returns an error if adding `more` learners would exceed the limit. */
  checkLearnerLimit(more: number): EtcdError | undefined {
    return this.#learners + more > this.#options.maxLearners
      ? EtcdErrors.tooManyLearners
      : undefined;
  }

  /** Applies a committed configuration change, unless it is invalid for the current membership. */
  applyConfChange(change: ConfChange): AppliedConfChange {
    const refusal = this.validate(change);
    if (refusal) return { refusal, effect: undefined, change: { ...change, nodeId: 0n } };
    return { refusal, effect: this.#apply(change), change };
  }

  /** Sets the name and client URLs that a member publishes when it starts. */
  setAttributes(id: bigint, name: string, clientUrls: readonly string[]): void {
    const member = this.#members.get(id);
    if (member) this.#put({ ...member, name, clientURLs: [...clientUrls] });
  }

  setClusterVersion(version: string): void {
    this.#clusterVersion = version;
  }

  setDowngrade(info: DowngradeInfo): void {
    this.#downgrade = info.enabled ? info : noDowngrade;
  }

  encode(): Uint8Array {
    const stored: Stored = {
      clusterVersion: this.#clusterVersion,
      members: this.list().map((member) => ({
        id: member.ID.toString(),
        name: member.name,
        peerUrls: member.peerURLs,
        clientUrls: member.clientURLs,
        isLearner: member.isLearner,
      })),
      removed: this.removed().map(String),
      downgrade: this.#downgrade,
    };
    return Buffer.from(JSON.stringify(stored));
  }

  #apply(change: ConfChange): MembershipEffect {
    const id = change.nodeId ?? 0n;
    if (change.type === ConfChangeType.ConfChangeRemoveNode) {
      this.#drop(id);
      this.#removed.add(id);
      return { kind: "removed", id };
    }
    const context = contextOf(change);
    const member = this.#members.get(id);
    if (change.type === ConfChangeType.ConfChangeUpdateNode) {
      if (member) this.#put({ ...member, peerURLs: [...context.peerUrls] });
      return { kind: "updated", id, peerUrls: context.peerUrls };
    }
    if (context.isPromote) {
      if (member) this.#put({ ...member, isLearner: false });
      return { kind: "promoted", id };
    }
    const { name, peerUrls, clientUrls, isLearner } = context;
    this.#put({
      ID: id,
      name,
      peerURLs: [...peerUrls],
      clientURLs: [...clientUrls],
      isLearner,
    });
    return { kind: "added", id, peerUrls };
  }

  #put(member: Member): void {
    this.#drop(member.ID);
    this.#members.set(member.ID, member);
    if (member.isLearner) this.#learners += 1;
  }

  #drop(id: bigint): void {
    if (this.#members.get(id)?.isLearner) this.#learners -= 1;
    this.#members.delete(id);
  }

  #usesOneOf(urls: readonly string[], exceptId: bigint): boolean {
    for (const member of this.#members.values()) {
      if (member.ID !== exceptId && member.peerURLs.some((url) => urls.includes(url))) return true;
    }
    return false;
  }
}

function contextOf(change: ConfChange): ChangeContext {
  return parseChangeContext(change.context ?? new Uint8Array());
}
