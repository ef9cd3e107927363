// The Maintenance service: status, hashes, alarms, snapshots, defragmentation, leadership transfer
// and downgrades.

import { createHash } from "node:crypto";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { DowngradeInfoSetRequest } from "../../../wire/generated/membership.ts";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmRequest,
  AlarmResponse,
  AlarmType,
  DowngradeRequest_DowngradeAction as DowngradeAction,
  type MaintenanceDefinition,
  type ResponseHeader,
  type SnapshotResponse,
} from "../../../wire/generated/rpc.ts";
import { archiveMetadata } from "../../../wire/snapshot-format.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import { rangeErrorOf } from "../../member/apply/range-options.ts";
import { hungDiskError } from "../../member/disk/disk-health.ts";
import { hashKvIncrementally } from "../../member/maintenance/incremental-hash.ts";
import {
  clusterVersionOf,
  downgradeTargetOf,
  isTooOld,
} from "../../member/membership/cluster-version.ts";
import { reportedAlarms } from "../../member/replica/member-status.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { SnapshotFormat, SnapshotReader } from "../../member/snapshot/snapshot-files.ts";
import type { TypedHandlers } from "../service-handlers.ts";

/** scrub-handler.ts and load-handler.ts serve the remaining methods. */
type Handlers = Omit<TypedHandlers<typeof MaintenanceDefinition>, "scrub" | "load">;

export class MaintenanceService implements Handlers {
  readonly #replica: Replica;
  readonly #log: Logger;

  constructor(replica: Replica, log: Logger) {
    this.#replica = replica;
    this.#log = log.named("v3rpc/maintenance");
  }

  readonly status: Handlers["status"] = async () => {
    await this.#replica.diskProbe.run();
    const status = this.#replica.status();
    return {
      header: this.#replica.header(),
      version: status.version,
      dbSize: status.dbSizeBytes,
      leader: status.leader,
      raftIndex: status.raftIndex,
      raftTerm: status.raftTerm,
      raftAppliedIndex: status.appliedIndex,
      errors: [...status.errors],
      dbSizeInUse: status.dbSizeInUseBytes,
      isLearner: status.isLearner,
      storageVersion: status.storageVersion,
      dbSizeQuota: Number.isFinite(status.quotaBytes) ? status.quotaBytes : -1,
      downgradeInfo: { ...this.#replica.downgrade },
    };
  };

  /**
   * Returns the same hash as HashKV at the current revision. etcd hashes its whole backend here,
   * but Portal's files are not comparable between members.
   */
  readonly hash: Handlers["hash"] = async (_request, { signal }) => {
    const result = await hashKvIncrementally(this.#replica.store, 0, signal);
    return { header: this.#replica.header(), hash: "error" in result ? 0 : result.hash };
  };

  readonly hashKV: Handlers["hashKV"] = async (request, { signal }) => {
    const result = await hashKvIncrementally(this.#replica.store, request.revision, signal);
    if ("error" in result) throw toStatusError(rangeErrorOf(result));
    const { hash, revision, compactRevision } = result;
    return { header: this.#replica.header(), hash, hashRevision: revision, compactRevision };
  };

  readonly alarm: Handlers["alarm"] = async (request, call) => {
    if (request.action !== AlarmAction.GET) {
      const message = AlarmRequest.encode(request).finish();
      const response = await this.#replica.proposeAsync(
        CommandField.alarm,
        message,
        undefined,
        call,
      );
      return { ...AlarmResponse.decode(response), header: this.#replica.header() };
    }
    // A member that cannot apply entries would never reach a read index.
    const { fullDisk, diskMonitor, service } = this.#replica;
    if (fullDisk === undefined && diskMonitor.state !== "hung" && !service.sendsAway)
      await this.#replica.readIndexAsync(call);
    const alarms = reportedAlarms(this.#replica)
      .filter((alarm) => request.alarm === AlarmType.NONE || alarm.type === request.alarm)
      .map((alarm) => ({ memberID: alarm.memberId, alarm: alarm.type as AlarmType }));
    return { header: this.#replica.header(), alarms };
  };

  readonly snapshot: Handlers["snapshot"] = (_request, { signal, metadata }) => {
    const wantsArchive = metadata.get(archiveMetadata.name) === archiveMetadata.value;
    return this.#snapshot(signal, wantsArchive ? "archive" : "etcd");
  };

  /**
   * Defragments in the background. Only this call waits, and the member keeps serving other
   * requests.
   */
  readonly defragment: Handlers["defragment"] = async () => {
    await waitIfHung(this.#replica);
    const before = this.#replica.status();
    this.#log.info("starting defragment", {
      "current-db-size-bytes": before.dbSizeBytes,
      "current-db-size-in-use-bytes": before.dbSizeInUseBytes,
    });
    const { metrics } = this.#replica;
    const startedMs = performance.now();
    metrics.defragmenting++;
    try {
      await finishCompactions(this.#replica);
      await this.#replica.defragment();
      metrics.defragmentSeconds.observe((performance.now() - startedMs) / 1000);
    } catch (error) {
      this.#log.warn("failed to defragment", { error });
      throw error;
    } finally {
      metrics.defragmenting--;
    }
    this.#log.info("finished defragment", {
      "current-db-size-bytes-diff": this.#replica.status().dbSizeBytes - before.dbSizeBytes,
    });
    // etcd sends no header in this response.
    return { header: undefined };
  };

  readonly moveLeader: Handlers["moveLeader"] = async ({ targetID }) => {
    await this.#replica.reconfigurer.moveLeader(targetID);
    return { header: undefined };
  };

  readonly downgrade: Handlers["downgrade"] = async (request) => {
    const replica = this.#replica;
    switch (request.action) {
      case DowngradeAction.VALIDATE:
        await checkDowngrade(request.version, replica);
        break;
      case DowngradeAction.ENABLE:
        await checkDowngrade(request.version, replica);
        await this.#setDowngrade(true, clusterVersionOf(request.version) as string);
        break;
      case DowngradeAction.CANCEL:
        await replica.readIndexAsync();
        if (replica.downgrade.enabled) await this.#setDowngrade(false, "");
        break;
      default:
        throw new StatusError(Status.UNKNOWN, "etcdserver: unknown method");
    }
    const [major = 0, minor = 0] = replica.clusterVersion.split(".").map(Number);
    return { header: replica.header(), version: `${major}.${minor}` };
  };

  /**
   * Proposes the downgrade state. The cluster version follows within seconds, which lets members of
   * an older etcd join. Cancelling the downgrade raises the version again.
   */
  async #setDowngrade(enabled: boolean, ver: string): Promise<void> {
    const message = DowngradeInfoSetRequest.encode({ enabled, ver }).finish();
    await this.#replica.proposeAsync(CommandField.downgradeInfoSet, message);
  }

  async *#snapshot(signal: AbortSignal, format: SnapshotFormat): AsyncGenerator<SnapshotResponse> {
    await waitIfHung(this.#replica);
    const reader = await this.#replica.openSnapshot(signal, format);
    this.#log.info("sending database snapshot to client", { "total-bytes": reader.sizeBytes });
    const { storageVersion } = this.#replica.status();
    yield* snapshotChunks(reader, this.#replica.header(), storageVersion);
    this.#log.info("successfully sent database snapshot to client", {
      "total-bytes": reader.sizeBytes,
    });
  }
}

/** Gives a hung disk the request timeout to recover, and then rejects, so that the operator can use another member. */
async function waitIfHung(replica: Replica): Promise<void> {
  if (!replica.service.sendsAway || replica.service.fault !== "hung") return;
  await replica.readIndexAsync().catch(() => Promise.reject(toStatusError(hungDiskError)));
}

/**
 * Waits for the compactions that any member has acknowledged. Even a physical compaction waits only
 * for the member that received it, so another member may not have removed or even applied anything
 * yet. Never rejects, because a defragmentation must also work without a quorum or free space.
 */
async function finishCompactions(replica: Replica): Promise<void> {
  if (replica.fullDisk !== undefined) return;
  if (replica.leaderlessSinceMs === undefined && !replica.service.sendsAway)
    await replica.readIndexAsync().catch(() => {});
  await replica.whenCompacted().catch(() => {});
}

/**
 * Throws unless the cluster can be downgraded to the version in `text`, which must be exactly one
 * minor version lower, and able to run together with Portal.
 */
async function checkDowngrade(text: string, replica: Replica): Promise<void> {
  const target = clusterVersionOf(text);
  if (target === undefined) throw toStatusError(EtcdErrors.wrongDowngradeVersionFormat);
  if (replica.clusterVersion === "") throw toStatusError(EtcdErrors.clusterVersionUnavailable);
  await replica.readIndexAsync();
  if (target !== downgradeTargetOf(replica.clusterVersion) || isTooOld(target)) {
    throw toStatusError(EtcdErrors.invalidDowngradeTargetVersion);
  }
  if (replica.downgrade.enabled) throw toStatusError(EtcdErrors.downgradeInProcess);
}

/**
 * etcd sends 32 KiB chunks. Larger chunks cost both sides less CPU time, and every client accepts
 * this size.
 */
const chunkBytes = 128 * 1024;

/**
 * Streams the response of Maintenance.Snapshot: the database file in chunks, followed by the
 * SHA-256 of the whole file. The file is read only as fast as the client receives it, so no chunks
 * accumulate in memory.
 *
 * It always closes `reader`. The first response's header carries the snapshot's revision.
 */
async function* snapshotChunks(
  reader: SnapshotReader,
  header: ResponseHeader,
  version: string,
): AsyncGenerator<SnapshotResponse> {
  try {
    const { sizeBytes, revision } = reader;
    const hash = createHash("sha256");
    for (let at = 0; at < sizeBytes; ) {
      // Each chunk needs its own buffer because the transport does not copy it.
      const blob = Buffer.allocUnsafe(Math.min(chunkBytes, sizeBytes - at));
      const count = await reader.read(blob, at);
      if (count !== blob.length)
        throw new Error("the snapshot file is shorter than its reported size");
      hash.update(blob);
      const first = at === 0 ? { ...header, revision } : undefined;
      at += count;
      yield { header: first, remainingBytes: sizeBytes - at, blob, version };
    }
    yield { header: undefined, remainingBytes: 0, blob: hash.digest(), version };
  } finally {
    await reader.close();
  }
}
