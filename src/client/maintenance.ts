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

/** Selects the format of a snapshot, and whether it may be stale. */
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

/**
 * The kind of an alarm. "nospace" reports a full database, and "corrupt" inconsistent data.
 * "unknown" stands for a kind that this client does not know.
 */
export type AlarmName = "none" | "nospace" | "corrupt" | "unknown";

/** A problem that the cluster has recorded for one member. */
export interface Alarm {
  /** The ID of the affected member. */
  readonly memberId: bigint;
  /** The kind of problem. */
  readonly alarm: AlarmName;
}

/** The result of `Maintenance.alarms` and `Maintenance.disarm`. */
export interface AlarmList {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The active alarms, or for `disarm` those that it cleared. */
  readonly alarms: readonly Alarm[];
}

/** One member's report about itself, as `Maintenance.status` returns it. */
export interface MemberStatus {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The etcd version that the member reports. */
  readonly version: string;
  /** The etcd storage version that the member reports. It is empty for etcd before 3.6. */
  readonly storageVersion: string;
  /** The size of the database, including space that can be reclaimed. */
  readonly dbSizeBytes: number;
  /** The part of `dbSizeBytes` that holds data. */
  readonly dbSizeInUseBytes: number;
  /** The database quota, or 0 if the server did not report one. */
  readonly dbQuotaBytes: number;
  /** The ID of the leader as known to this member, or 0n if it knows of none. */
  readonly leader: bigint;
  /** The index of the last log entry that the member knows to be committed. */
  readonly raftIndex: number;
  /** The member's Raft term, which increases with each election. */
  readonly raftTerm: number;
  /** The index of the last log entry that the member has applied. */
  readonly raftAppliedIndex: number;
  /** The member's current problems, such as alarms or a missing leader. */
  readonly errors: readonly string[];
  /** True if the member replicates the log but does not vote. */
  readonly isLearner: boolean;
  /** The state of a cluster downgrade, or undefined if the server did not report it. */
  readonly downgrade:
    | {
        /** True while a downgrade is in progress. */
        readonly enabled: boolean;
        /** The version to which the cluster is being downgraded. */
        readonly targetVersion: string;
      }
    | undefined;
}

/** The result of `Maintenance.hash`. */
export interface Hash {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** A 32-bit checksum of the member's data. */
  readonly hash: number;
}

/** The result of `Maintenance.hashKv`. Two hashes are comparable only if both revisions match. */
export interface KvHash extends Hash {
  /** The last revision that the hash covers. */
  readonly hashRevision: number;
  /** The revision of the last compaction, or -1 if there has been none. */
  readonly compactRevision: number;
}

/**
 * A chunk of a snapshot stream. The stream consists of a database file in etcd's format, followed
 * by the file's SHA-256 hash.
 */
export interface SnapshotPart {
  /** The next bytes of the stream. */
  readonly bytes: Uint8Array;
  /** The number of bytes of the file that follow this chunk, excluding the hash. */
  readonly remainingBytes: number;
  /** The storage version, such as "3.7.0". It is empty for etcd versions before 3.6. */
  readonly version: string;
}

/** The result of `Maintenance.scrub`. */
export interface ScrubResult {
  /** The number of verified files. It is 0, like `bytes`, if damage ended the pass early. */
  readonly files: number;
  /** The total size of the verified files. */
  readonly bytes: number;
  /** Each finding names a damaged file and its problem. The list is empty if all are sound. */
  readonly findings: readonly string[];
}

/** Selects the period that `Maintenance.load` reports. */
export interface LoadOptions extends CallOptions {
  /** The period before now to report. Defaults to 10,000, and a member keeps 60,000. */
  readonly windowMs?: number;
}

const loadRules = clientOptionRules<LoadOptions>("load", { ...callKinds, windowMs: Kind.duration });

/** The calls that one member has recently received, as counts rather than rates. */
export interface MemberLoad {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The period that the counts cover. It can exceed the request by 5 s, and is shorter after a start. */
  readonly windowMs: number;
  /** One entry for each combination of name, host and library. */
  readonly callers: readonly CallerLoad[];
  /** True if the user lacks the root role, and so gets only its own calls. */
  readonly onlyOwn: boolean;
  /** True if the prefixes list their hot keys, which needs the root role and release 0.6.0. */
  readonly namesKeys?: boolean;
}

/** The load that one caller has put on a member. */
export interface CallerLoad {
  /** The user, or else the common name of the client certificate, or else empty. */
  readonly name: string;
  /** The address from which the caller connected, without the port. */
  readonly host: string;
  /** The name that the client library gives itself. It is not verified. */
  readonly library: string;
  /** True for the sum of the callers beyond the member's limit, which has no names. */
  readonly others: boolean;
  /** The caller's counts for each key prefix. */
  readonly prefixes: readonly PrefixLoad[];
}

/** The counts of one caller for one prefix. They exclude the counts of longer prefixes. */
export interface PrefixLoad {
  /** Up to three levels of a key. The client's namespace is not removed. */
  readonly prefix: Uint8Array;
  /** The number of unary calls and of requests on streams. */
  readonly calls: number;
  /** The number of calls that could change keys. */
  readonly writes: number;
  /** The total size of the requests. */
  readonly receivedBytes: number;
  /** The total size of the responses and watch events. */
  readonly sentBytes: number;
  /** The sum of the latencies of unary calls. */
  readonly timeMs: number;
  /** The watches that are open now. */
  readonly watches: number;
  /** The number of requests for a new lease. */
  readonly leaseGrants: number;
  /** The number of keep-alive requests. */
  readonly leaseRenewals: number;
  /** The number of calls that were refused for their credentials, a permission or a limit. */
  readonly refusals: number;
  /** The busiest keys among these calls. The counts above include theirs, which can be too low. */
  readonly keys?: readonly PrefixLoad[];
  /** True for an item of `keys` whose `prefix` is a whole key, and not the start of a range or a long key. */
  readonly isKey?: boolean;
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

/**
 * Status, hashes, snapshots, alarms and defragmentation, as `client.maintenance`. The member that
 * receives a call handles it, so use `client.at` to address a specific member.
 */
export class Maintenance {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["maintenance"];

  /** @internal */
  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stubs = caller.transport.maintenance;
  }

  /** Returns the version, database size and Raft state of the member that receives the call. */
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
    type Row = (typeof response.callers)[number]["prefixes"][number];
    const rowOf = ({ timeUs, keys, ...row }: Row): PrefixLoad => ({
      ...row,
      timeMs: timeUs / 1_000,
      keys: keys.map(rowOf),
    });
    const callers = response.callers.map((caller) => ({
      ...caller,
      prefixes: caller.prefixes.map(rowOf),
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
  ): Promise<{
    /** The member that responded, and the store's revision at that time. */
    readonly header: ResponseHeader;
    /** The cluster's current version. */
    readonly version: string;
  }> {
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
