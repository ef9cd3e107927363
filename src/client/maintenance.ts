// Client for the Maintenance service: status, hashes, snapshots, alarms and defragmentation.
//
// Each call is handled by the member that receives it. A client with several endpoints may be
// connected to any of them, so use a client with a single endpoint to address a specific member.

import { serializable } from "../base/encoding/printable.ts";
import { Kind } from "../base/options/option-rules.ts";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmResponse,
  AlarmType,
  DowngradeRequest_DowngradeAction as DowngradeAction,
  type StatusResponse,
} from "../wire/generated/rpc.ts";
import { archiveMetadata } from "../wire/snapshot-format.ts";
import { type CallOptions, callKinds, clientOptionRules, lookUpChoice } from "./call-options.ts";
import type { Caller } from "./connection/caller.ts";
import { headerOf, type ResponseHeader } from "./kv/results.ts";

export interface SnapshotOptions extends CallOptions {
  /**
   * Requests an archive of the database's own files. An archive is much faster to save and restore,
   * but only Portal can read it. etcd ignores this option and sends its usual format.
   */
  readonly archive?: boolean;
  /** Also accepts a member that has no leader, whose data may be out of date. */
  readonly serializable?: boolean;
}

const snapshotRules = clientOptionRules<SnapshotOptions>("this call", {
  ...callKinds,
  archive: Kind.boolean,
  serializable: Kind.boolean,
});

export type AlarmName = "none" | "nospace" | "corrupt" | "unknown";

export interface Alarm {
  readonly memberId: bigint;
  readonly alarm: AlarmName;
}

export interface AlarmList {
  readonly header: ResponseHeader;
  readonly alarms: readonly Alarm[];
}

export interface MemberStatus {
  readonly header: ResponseHeader;
  readonly version: string;
  readonly storageVersion: string;
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  /** The database quota, or 0 if the server did not report one. */
  readonly dbQuotaBytes: number;
  /** The ID of the leader as known to this member, or 0n if it knows of none. */
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly errors: readonly string[];
  readonly isLearner: boolean;
  readonly downgrade: { readonly enabled: boolean; readonly targetVersion: string } | undefined;
}

export interface Hash {
  readonly header: ResponseHeader;
  readonly hash: number;
}

export interface KvHash extends Hash {
  readonly hashRevision: number;
  /** The revision of the last compaction, or -1 if there has been none. */
  readonly compactRevision: number;
}

/**
 * A chunk of a snapshot stream. The stream consists of a database file in etcd's format, followed
 * by the file's SHA-256 hash.
 */
export interface SnapshotPart {
  readonly bytes: Uint8Array;
  /** The number of bytes of the file that follow this chunk, excluding the hash. */
  readonly remainingBytes: number;
  /** The storage version, such as "3.7.0". It is empty for etcd versions before 3.6. */
  readonly version: string;
}

export interface ScrubResult {
  /** The files and bytes that were verified. Both are 0 if damage ended the pass early. */
  readonly files: number;
  readonly bytes: number;
  /** Each finding names a damaged file and its problem. The list is empty if all are sound. */
  readonly findings: readonly string[];
}

export interface LoadOptions extends CallOptions {
  /** The period before now to report. Defaults to 10,000, and a member keeps 60,000. */
  readonly windowMs?: number;
}

const loadRules = clientOptionRules<LoadOptions>("load", { ...callKinds, windowMs: Kind.duration });

export interface MemberLoad {
  readonly header: ResponseHeader;
  /** The period that the counts cover. It can exceed the request by 5 s, and is shorter after a start. */
  readonly windowMs: number;
  readonly callers: readonly CallerLoad[];
  /** True if the user lacks the root role, and so gets only its own calls. */
  readonly onlyOwn: boolean;
}

export interface CallerLoad {
  /** The user, or else the common name of the client certificate, or else empty. */
  readonly name: string;
  readonly host: string;
  /** The name that the client library gives itself. It is not verified. */
  readonly library: string;
  /** True for the sum of the callers beyond the member's limit, which has no names. */
  readonly others: boolean;
  readonly prefixes: readonly PrefixLoad[];
}

/** The counts of one caller for one prefix. They exclude the counts of longer prefixes. */
export interface PrefixLoad {
  /** Up to three levels of a key. The client's namespace is not removed. */
  readonly prefix: Uint8Array;
  readonly calls: number;
  readonly writes: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** The sum of the latencies of unary calls. */
  readonly timeMs: number;
  /** The watches that are open now. */
  readonly watches: number;
  readonly leaseGrants: number;
  readonly leaseRenewals: number;
  readonly refusals: number;
}

const alarmNames: Readonly<Record<number, AlarmName>> = {
  [AlarmType.NONE]: "none",
  [AlarmType.NOSPACE]: "nospace",
  [AlarmType.CORRUPT]: "corrupt",
};

const alarmTypes: Readonly<Record<AlarmName, AlarmType>> = {
  none: AlarmType.NONE,
  nospace: AlarmType.NOSPACE,
  corrupt: AlarmType.CORRUPT,
  unknown: AlarmType.UNRECOGNIZED,
};

const downgradeActions = {
  validate: DowngradeAction.VALIDATE,
  enable: DowngradeAction.ENABLE,
  cancel: DowngradeAction.CANCEL,
} as const;

export class Maintenance {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["maintenance"];

  /** @internal */
  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stubs = caller.transport.maintenance;
  }

  async status(options: CallOptions = {}): Promise<MemberStatus> {
    const response = await this.#caller.read(this.#stubs.status, {}, options);
    return memberStatus(response);
  }

  /** Returns a hash of the whole database file. It is useful only for comparing identical files. */
  async hash(options: CallOptions = {}): Promise<Hash> {
    const response = await this.#caller.read(this.#stubs.hash, {}, options);
    return { header: headerOf(response), hash: response.hash };
  }

  /**
   * Returns a hash of the key history up to `revision`, where 0 means the current revision.
   * Consistent members return the same hash.
   */
  async hashKv(revision = 0, options: CallOptions = {}): Promise<KvHash> {
    const response = await this.#caller.read(this.#stubs.hashKV, { revision }, options);
    return {
      header: headerOf(response),
      hash: response.hash,
      hashRevision: response.hashRevision,
      compactRevision: response.compactRevision,
    };
  }

  /**
   * Streams a point-in-time copy of one member's database in chunks, with backpressure. The call
   * has no time limit unless `timeoutMs` is set.
   */
  async *snapshot(options: SnapshotOptions = {}): AsyncGenerator<SnapshotPart, void> {
    const checked = snapshotRules.read(options);
    const parts = this.#caller.stream((rpc) => this.#stubs.snapshot({}, rpc), checked, {
      ...(checked.archive && { [archiveMetadata.name]: archiveMetadata.value }),
      ...(checked.serializable && { hasleader: "false" }),
    });
    for await (const { blob, remainingBytes, version } of parts) {
      yield { bytes: blob, remainingBytes, version };
    }
  }

  /** Transfers leadership to another voting member. The call must be sent to the current leader. */
  async moveLeader(to: bigint, options: CallOptions = {}): Promise<void> {
    await this.#caller.write(this.#stubs.moveLeader, { targetID: to }, options);
  }

  /** Lists the cluster's active alarms. */
  async alarms(options: CallOptions = {}): Promise<AlarmList> {
    const request = { action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
    const response = await this.#caller.read(this.#stubs.alarm, request, options);
    return alarmList(response);
  }

  /** Clears an alarm that `alarms` returned. The alarm is raised again if its cause persists. */
  async disarm(alarm: Alarm, options: CallOptions = {}): Promise<AlarmList> {
    const request = {
      action: AlarmAction.DEACTIVATE,
      memberID: alarm.memberId,
      alarm: lookUpChoice(alarmTypes, alarm.alarm),
    };
    const response = await this.#caller.write(this.#stubs.alarm, request, options);
    return alarmList(response);
  }

  /**
   * Returns the unused space in the member's database to the file system. Defragment one member at
   * a time.
   */
  async defragment(options: CallOptions = {}): Promise<ResponseHeader> {
    const response = await this.#caller.write(this.#stubs.defragment, {}, options);
    return headerOf(response);
  }

  /**
   * Verifies the member's files on the disk now, which starts the repair of any damage. A large
   * database needs a long `timeoutMs`. etcd and earlier releases answer UNIMPLEMENTED.
   */
  scrub(options: CallOptions = {}): Promise<ScrubResult> {
    return this.#caller.write(this.#stubs.scrub, {}, options);
  }

  /**
   * Returns the calls that this member has recently received, by caller and key prefix. etcd and
   * earlier releases answer UNIMPLEMENTED.
   */
  async load(options: LoadOptions = {}): Promise<MemberLoad> {
    const { windowMs = 0 } = loadRules.read(options);
    const request = { windowMs: Math.min(Math.ceil(windowMs), Number.MAX_SAFE_INTEGER) };
    const response = await this.#caller.read(this.#stubs.load, request, options, loadRules);
    const callers = response.callers.map((caller) => ({
      ...caller,
      prefixes: caller.prefixes.map(({ timeUs, ...row }) => ({ ...row, timeMs: timeUs / 1_000 })),
    }));
    return { ...response, header: headerOf(response), callers };
  }

  /**
   * Validates, enables or cancels a downgrade to the previous version, such as "3.6". Resolves to
   * the cluster's version.
   */
  async downgrade(
    action: "validate" | "enable" | "cancel",
    targetVersion = "",
    options: CallOptions = {},
  ): Promise<{ readonly header: ResponseHeader; readonly version: string }> {
    const request = { action: lookUpChoice(downgradeActions, action), version: targetVersion };
    const response = await this.#caller.unary(
      (rpc) => this.#stubs.downgrade(request, rpc),
      action === "validate" ? "read" : "write",
      options,
    );
    return { header: headerOf(response), version: response.version };
  }
}

function alarmList(response: AlarmResponse): AlarmList {
  const alarms = response.alarms.map(({ memberID, alarm }) =>
    serializable({
      memberId: memberID,
      alarm: alarmNames[alarm] ?? "unknown",
    }),
  );
  return { header: headerOf(response), alarms };
}

function memberStatus(response: StatusResponse): MemberStatus {
  return serializable({
    header: headerOf(response),
    version: response.version,
    storageVersion: response.storageVersion,
    dbSizeBytes: response.dbSize,
    dbSizeInUseBytes: response.dbSizeInUse,
    dbQuotaBytes: response.dbSizeQuota,
    leader: response.leader,
    raftIndex: response.raftIndex,
    raftTerm: response.raftTerm,
    raftAppliedIndex: response.raftAppliedIndex,
    errors: response.errors,
    isLearner: response.isLearner,
    downgrade: response.downgradeInfo,
  });
}
