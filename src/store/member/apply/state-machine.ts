// The replicated state machine. It decodes the command in each committed entry and applies it to
// the store, the leases, the auth state, the alarms or the membership. The same entries in the same
// order produce the same state on every member.

import type { Steps } from "../../../base/async/steps.ts";
import { asBuffer, latin1Bytes } from "../../../base/bytes.ts";
import { failpoints } from "../../../base/failpoint.ts";
import { decodeRequest, MalformedRequestError } from "../../../wire/decode-request.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import {
  ClusterMemberAttrSetRequest,
  ClusterVersionSetRequest,
  DowngradeInfoSetRequest,
} from "../../../wire/generated/membership.ts";
import { ConfChange } from "../../../wire/generated/raft.ts";
import { AlarmRequest, AlarmResponse, TxnRequest } from "../../../wire/generated/rpc.ts";
import { HeaderEncoder, ReplyWriter } from "../../../wire/reply-writer.ts";
import { anonymous } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { UnappliedWrites } from "../../mvcc/state/unapplied-writes.ts";
import type { Store } from "../../mvcc/store.ts";
import { keyOrSpanOf } from "../../mvcc/tables/key-span.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import {
  decodeMembershipChange,
  type MembershipChange,
  membershipChangeOfV1,
} from "../../raft/confchange/conf-change.ts";
import type { ConfState } from "../../raft/message.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import type { Backend } from "../../storage/backend.ts";
import { encodeConfState, storedConfState } from "../membership/conf-state.ts";
import type { Membership, MembershipEffect } from "../membership/membership.ts";
import { applyV2Request } from "../membership/v2-store.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import { type Alarm, AlarmSet, AlarmType } from "./alarm-set.ts";
import { AuthApplier } from "./apply-auth.ts";
import { KvApplier } from "./apply-kv.ts";
import { LeaseApplier, revokedId } from "./apply-lease.ts";
import { AuthGate } from "./auth-gate.ts";
import { CommandView, v2RequestField } from "./command.ts";
import { CommandField } from "./command-field.ts";
import { type ApplyResult, isUnfinished, type Outcome } from "./outcome.ts";
import { PrincipalCache } from "./principal-cache.ts";
import { costOfTxn } from "./quota.ts";
import { writesOf } from "./written-keys.ts";

export interface StateMachineOptions {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

export interface StateMachineDependencies {
  readonly store: Store;
  readonly lessor: Lessor;
  readonly auth: AuthStore;
  readonly membership: Membership;
  readonly metrics: MemberMetrics;
  /** Returns monotonic time in milliseconds. */
  readonly now: () => number;
  /** Passes a committed configuration change to the Raft core and returns the new configuration. */
  readonly changeVoters: (change: MembershipChange) => ConfState;
  /** Called after a member was added, removed, promoted or given new peer URLs. */
  readonly onMembership: (effect: MembershipEffect) => void;
}

/** Rows of the meta table that the state machine owns. */
export const MetaKey = {
  alarms: "alarms",
  members: "members",
  term: "term",
  /** Encoded raftpb.ConfState. */
  confState: "confState",
  /** The indexes of the first entries that `skip` was called for, separated by commas. */
  skippedEntries: "skippedEntries",
} as const;

export const maxSkippedEntries = 1000;
/** Time between attempts to revoke an expired lease that has a key in a damaged block. */
const damagedLeaseRetryMs = 600_000;

/**
 * Commands that are rejected while a CORRUPT alarm is active, so that the members do not diverge
 * further.
 */
const rejectedWhenCorrupt: ReadonlySet<number> = new Set([
  CommandField.put,
  CommandField.deleteRange,
  CommandField.txn,
  CommandField.compaction,
  CommandField.leaseGrant,
  CommandField.leaseRevoke,
]);

/** Commands that only etcd proposes and that are no-ops: range and the downgrade version test. */
const noOpCommands: ReadonlySet<number> = new Set([3, 9900]);

export type LoggedCommand = [field: CommandField, message: Uint8Array];

export class StateMachine {
  /** Holds the encoded reply as its current message after `apply` succeeds. */
  readonly writer = new ReplyWriter();
  readonly alarms: AlarmSet;
  #confState: ConfState;
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #membership: Membership;
  readonly #metrics: MemberMetrics;
  readonly #kv: KvApplier;
  readonly #lease: LeaseApplier;
  readonly #auth: AuthStore;
  readonly #authCommands: AuthApplier;
  readonly #gate: AuthGate;
  readonly #principals = new PrincipalCache();
  readonly #command = new CommandView();
  readonly #now: () => number;
  readonly #changeVoters: (change: MembershipChange) => ConfState;
  readonly #onMembership: (effect: MembershipEffect) => void;
  /**
   * Request id of the last applied entry (see request-id.ts). Both parts are 0 if the entry had no
   * id.
   */
  idPrefix = 0;
  idCounter = 0;
  /**
   * Returns true if a client of this member is waiting for the request's reply. Large replies are
   * built only in that case.
   */
  isAwaited: (idPrefix: number, idCounter: number) => boolean = () => true;
  /** A reply up to this size is built even if no client of this member waits for it. */
  keptReplyBytes = 0;
  /** Term of the last applied entry. It is persisted together with that entry's changes. */
  #appliedTerm: number;

  constructor(options: StateMachineOptions, dependencies: StateMachineDependencies) {
    const { store, lessor, auth, membership, metrics, now } = dependencies;
    this.#now = now;
    this.#changeVoters = dependencies.changeVoters;
    this.#onMembership = dependencies.onMembership;
    this.#confState = confStateOfStore(store, membership);
    this.#metrics = metrics;
    const header = new HeaderEncoder(options.clusterId, options.memberId);
    this.#store = store;
    this.#lessor = lessor;
    this.#membership = membership;
    this.#appliedTerm = appliedTermOf(store);
    lessor.appliedTerm = () => this.#appliedTerm;
    this.alarms = new AlarmSet(store.getMeta(MetaKey.alarms));
    const gate = new AuthGate(auth, lessor);
    this.#gate = gate;
    this.#auth = auth;
    const wantedBytes = () =>
      this.isAwaited(this.idPrefix, this.idCounter)
        ? Number.POSITIVE_INFINITY
        : this.keptReplyBytes;
    this.#kv = new KvApplier(store, lessor, gate, header, this.writer, wantedBytes);
    this.#lease = new LeaseApplier(store, lessor, gate, header, this.writer, now);
    this.#authCommands = new AuthApplier(auth, store, header, this.writer);
  }

  /**
   * The term of the last applied entry. During replay it can be lower than the member's current
   * term.
   */
  get appliedTerm(): number {
    return this.#appliedTerm;
  }

  /** The Raft configuration as of the last applied entry. */
  get confState(): ConfState {
    return this.#confState;
  }

  /** Lets a caller finish the replies of transactions after their entries (loop/late-replies.ts). */
  get lateReplies(): Pick<KvApplier, "takesLateReply" | "lateReply"> {
    return this.#kv;
  }

  /**
   * Reloads the state cached here after the store has switched to another database, such as an
   * installed snapshot.
   */
  reload(): void {
    this.#membership.load(this.#store.getMeta(MetaKey.members));
    this.#confState = confStateOfStore(this.#store, this.#membership);
    this.#appliedTerm = appliedTermOf(this.#store);
    this.alarms.load(this.#store.getMeta(MetaKey.alarms));
  }

  /**
   * Applies one entry. `term` is the term to report in the reply header. If the result is steps,
   * the caller must run them to completion before it applies another entry.
   */
  apply(entry: Entry, term: number): ApplyResult {
    if (entry.term !== this.#appliedTerm) return this.#applyFirstOfTerm(entry, term);
    this.idPrefix = 0;
    this.idCounter = 0;
    if (entry.type !== EntryType.normal) return this.#applyConfChange(entry);
    // A new leader starts its term with an empty entry.
    if (entry.data.length === 0) return undefined;
    const command = this.#command.read(entry.data);
    this.idPrefix = command.idPrefix;
    this.idCounter = command.idCounter;
    const data = asBuffer(entry.data);
    this.#metrics.applyTimes.next(command.field, this.#now);
    try {
      this.#gate.principal = this.#auth.enabled
        ? this.#principals.read(data, command.principalStart, command.principalEnd)
        : anonymous;
      return this.#dispatch(command, data, entry.index, term);
    } catch (error) {
      // A malformed request fails before it changes anything, and it fails the same way on every
      // replay.
      if (!(error instanceof MalformedRequestError)) throw error;
      return { code: error.code, message: error.message };
    }
  }

  /** Records that the last entry had no effect, because it ran into damage and was rolled back. */
  skip({ index, data }: Entry): void {
    const stored = this.#store.getMeta(MetaKey.skippedEntries);
    const indexes = stored ? asBuffer(stored).toString().split(",") : [];
    if (indexes.length < maxSkippedEntries)
      this.#store.setMeta(MetaKey.skippedEntries, Buffer.from([...indexes, index].join()));
    const { field, start, end } = this.#command;
    if (field !== CommandField.leaseRevoke) return;
    const id = revokedId(asBuffer(data), start, end);
    this.#lessor.postponeExpiry(id, this.#now() + damagedLeaseRetryMs);
  }

  /**
   * Returns the commands with which a starting member publishes its name and client URLs to the
   * cluster.
   */
  publishCommands(
    memberId: bigint,
    attributes: { readonly name: string; readonly clientUrls: readonly string[] },
  ): LoggedCommand[] {
    const request = ClusterMemberAttrSetRequest.fromPartial({
      memberID: memberId,
      memberAttributes: { name: attributes.name, clientUrls: [...attributes.clientUrls] },
    });
    return [
      [CommandField.clusterMemberAttrSet, ClusterMemberAttrSetRequest.encode(request).finish()],
    ];
  }

  versionCommand(ver: string): LoggedCommand {
    const request = ClusterVersionSetRequest.fromPartial({ ver });
    return [CommandField.clusterVersionSet, ClusterVersionSetRequest.encode(request).finish()];
  }

  downgradeCommand(enabled: boolean, ver: string): LoggedCommand {
    const request = DowngradeInfoSetRequest.fromPartial({ enabled, ver });
    return [CommandField.downgradeInfoSet, DowngradeInfoSetRequest.encode(request).finish()];
  }

  *#applyFirstOfTerm(entry: Entry, term: number): Steps<Outcome> {
    yield* this.#lease.beginTerm();
    this.#appliedTerm = entry.term;
    this.#store.setMeta(MetaKey.term, Buffer.from(String(entry.term)));
    const result = this.apply(entry, term);
    return isUnfinished(result) ? yield* result : result;
  }

  #dispatch(
    { field, start, end }: CommandView,
    data: Buffer,
    index: number,
    term: number,
  ): ApplyResult {
    // Renewals continue under an alarm, so the pledge that covers them must apply too.
    const pledge = field === CommandField.txn && this.#lease.limitedPledge(data, start, end);
    if (pledge) return pledge;
    if (this.alarms.has(AlarmType.corrupt) && rejectedWhenCorrupt.has(field)) {
      return EtcdErrors.corrupt;
    }
    const { unapplied } = this.#store;
    if (unapplied && rejectedWhenCorrupt.has(field) && field !== CommandField.leaseGrant)
      return this.#leaveUnapplied(unapplied, data);
    switch (field) {
      case CommandField.put:
        this.#metrics.puts.value += 1;
        this.#metrics.putBytes.value += end - start;
        return this.#isFull() ? EtcdErrors.noSpace : this.#kv.put(data, start, end, term);
      case CommandField.txn:
        // An empty transaction is the leader's pledge to log all lease renewals (see
        // lease/lease-pledge.ts). Empty transactions from clients are never logged, and etcd
        // applies the entry as a no-op.
        if (start === end) this.#lease.pledge();
        else this.#metrics.txns.value += 1;
        return this.#txn(data, start, end, term);
      case CommandField.deleteRange:
        this.#metrics.deletes.value += 1;
        return this.#kv.deleteRange(data, start, end, term);
      case CommandField.compaction:
        return this.#kv.compact(data, start, end, term);
      case CommandField.leaseGrant:
        this.#metrics.leasesGranted.value += 1;
        return this.#isFull() ? EtcdErrors.noSpace : this.#grant(data, start, end, term);
      case CommandField.leaseRevoke:
        this.#metrics.leasesRevoked.value += 1;
        return this.#lease.revoke(data, start, end, term);
      case CommandField.leaseCheckpoint:
        return this.#lease.checkpoint(data, start, end, term);
      case CommandField.alarm:
        return this.#applyAlarm(data.subarray(start, end));
      case CommandField.clusterVersionSet:
        this.#membership.setClusterVersion(
          decodeRequest(ClusterVersionSetRequest, data, start, end).ver,
        );
        return this.#saveMembership();
      case CommandField.clusterMemberAttrSet:
        this.#applyAttributes(decodeRequest(ClusterMemberAttrSetRequest, data, start, end));
        return this.#saveMembership();
      case v2RequestField:
        applyV2Request(this.#membership, data);
        return this.#saveMembership();
      case CommandField.downgradeInfoSet: {
        const { enabled, ver } = decodeRequest(DowngradeInfoSetRequest, data, start, end);
        this.#membership.setDowngrade({ enabled, targetVersion: ver });
        return this.#saveMembership();
      }
      default: {
        if (noOpCommands.has(field)) {
          this.writer.begin(0);
          return undefined;
        }
        const request = { field, source: data, start, end, index };
        return this.#authCommands.apply(request, this.#gate.principal, term);
      }
    }
  }

  /** Notes the keys that the current command could write, instead of applying it. */
  #leaveUnapplied(unapplied: UnappliedWrites, data: Buffer): EtcdError {
    const { field, start, end } = this.#command;
    for (const { key, rangeEnd } of writesOf(field, data, start, end))
      unapplied.add(keyOrSpanOf(key, rangeEnd));
    if (field === CommandField.leaseRevoke) {
      const id = revokedId(data, start, end);
      for (const key of this.#lessor.keysOf(id)) unapplied.add(key);
      this.#lessor.revoke(id);
    }
    return unapplied.error;
  }

  #grant(data: Buffer, start: number, end: number, term: number): EtcdError | undefined {
    const error = this.#lease.grant(data, start, end, term);
    if (error === undefined) this.#metrics.leaseTtls.observe(this.#lease.lastTtl);
    return error;
  }

  /**
   * Returns true while a NOSPACE alarm is active. Commands that add data are then rejected, but
   * commands that free space still apply.
   */
  #isFull(): boolean {
    return this.alarms.has(AlarmType.noSpace);
  }

  #txn(data: Buffer, start: number, end: number, term: number): ApplyResult {
    if (this.#isFull() && costOfTxn(decodeRequest(TxnRequest, data, start, end)) > 0) {
      return EtcdErrors.noSpace;
    }
    return this.#kv.txn(data, start, end, term);
  }

  #applyAlarm(message: Uint8Array): EtcdError | undefined {
    const request = decodeRequest(AlarmRequest, message, 0, message.length);
    const changed = this.#changeAlarms(request);
    this.#store.setMeta(MetaKey.alarms, this.alarms.encode());
    const response = AlarmResponse.encode(
      AlarmResponse.fromPartial({
        alarms: changed.map((alarm) => ({ memberID: alarm.memberId, alarm: alarm.type as never })),
      }),
    ).finish();
    this.writer.begin(response.length);
    this.writer.raw(response);
    return undefined;
  }

  #changeAlarms(request: AlarmRequest): readonly Alarm[] {
    switch (request.action) {
      case 0:
        return this.alarms.list(request.alarm);
      case 1:
        return request.alarm === AlarmType.none
          ? []
          : [this.alarms.activate(request.memberID, request.alarm)];
      case 2: {
        const cleared = this.alarms.deactivate(request.memberID, request.alarm);
        return cleared ? [cleared] : [];
      }
      default:
        return [];
    }
  }

  #applyAttributes(request: ClusterMemberAttrSetRequest): void {
    const { name, clientUrls } = request.memberAttributes ?? { name: "", clientUrls: [] };
    this.#membership.setAttributes(request.memberID, name, clientUrls);
  }

  #applyConfChange(entry: Entry): EtcdError | undefined {
    failpoints.beforeApplyOneConfChange?.reachSync();
    if (entry.type !== EntryType.confChange) {
      // This is a ConfChangeV2, which Portal never proposes. An empty one leaves a joint
      // configuration.
      this.#setConfState(this.#changeVoters(decodeMembershipChange(entry.type, entry.data)));
      return undefined;
    }
    const proposed = ConfChange.decode(entry.data);
    const id = proposed.id ?? 0n;
    this.idPrefix = Number(id >> 48n);
    this.idCounter = Number(id & 0xffff_ffff_ffffn);
    const { refusal, effect, change } = this.#membership.applyConfChange(proposed);
    this.#setConfState(this.#changeVoters(membershipChangeOfV1(change)));
    if (effect) {
      this.#saveMembership();
      this.#onMembership(effect);
    }
    this.writer.begin(0);
    return refusal;
  }

  #setConfState(confState: ConfState): void {
    this.#confState = confState;
    this.#store.setMeta(MetaKey.confState, encodeConfState(confState));
  }

  #saveMembership(): undefined {
    this.#store.setMeta(MetaKey.members, this.#membership.encode());
    this.writer.begin(0);
  }
}

/** Returns the term of the last entry that `store` applied, or 0 for a new store. */
export function appliedTermOf(store: Pick<Store, "getMeta">): number {
  const stored = store.getMeta(MetaKey.term);
  return stored ? Number(Buffer.from(stored).toString()) : 0;
}

/** Returns the position of the last entry whose effects `backend` holds. */
export function appliedOf(backend: Backend): { readonly index: number; readonly term: number } {
  const getMeta = (key: string) => backend.get("meta", latin1Bytes(key));
  return { index: readMetadata(backend).consistentIndex, term: appliedTermOf({ getMeta }) };
}

/** Returns the Raft configuration that is recorded in `store`. */
export function confStateOfStore(store: Store, membership: Membership): ConfState {
  return storedConfState(store.getMeta(MetaKey.confState), membership.list());
}
