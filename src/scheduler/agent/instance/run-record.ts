// The format of run.json, which identifies an instance's process group for the guard and for a
// restarted agent. The file exists as long as any process of the run may be alive. It omits the
// environment, which contains secrets. The parser uses no libraries, to keep the guard small.

import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { upgradeStartTime } from "../../../io/process/ps-table.ts";
import type { CutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import type { Ports } from "../../shared/model/ports.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

export interface RunRecord {
  readonly worker: string;
  readonly slot: string;
  readonly generation: number;
  readonly fencingToken: number;
  readonly whenCutOff: CutOffPolicy;
  /** Pid of the session leader. It is also the id of the process group. */
  readonly pid: number;
  /**
   * Process start time, in the operating system's own format. With the pid and the boot id, it
   * identifies a process uniquely.
   */
  readonly startTime: string;
  readonly bootId: string;
  /** Start time, in milliseconds since the Unix epoch. */
  readonly startedAt: number;
  /** Present while the run is ready, so that an agent that adopts it preserves its readiness. */
  readonly readySince?: number;
  readonly restarts: number;
  /** The order's `restarts` counter when this process was started. */
  readonly restartsAsked: number;
  /** Path of the run's control group, if it has one. */
  readonly cgroup?: string;
  /** See `HeldProcess`. Records from earlier releases lack this field and those below it. */
  readonly mark?: string;
  readonly isWrapper?: boolean;
  /** Whether the program runs under a primary process. See primary.ts. */
  readonly hasPrimary?: boolean;
  /** Whether the program runs as its app's own user. */
  readonly isIsolated?: boolean;
  /** Present if the program was started as a named user. */
  readonly user?: string;
  /** Present if the primary can reload its cluster. See `reloadKeyOf`. */
  readonly reloadKey?: string;
  /** True while the cluster may have processes of other generations than `generation`. */
  readonly isReloading?: boolean;
  readonly stop?: WorkerSpec["stop"];
  /** Position at which this run's output begins, for each of the instance's logs. */
  readonly logPositions?: readonly number[];
  /** The ports that were assigned to the run. */
  readonly ports?: Ports;
}

export const runFileName = "run.json";

export function formatRunRecord(record: RunRecord): string {
  return `${JSON.stringify(record)}\n`;
}

/**
 * Parses run.json. Returns undefined if the record is invalid or incomplete, for example after a
 * crash during the write.
 */
export function parseRunRecord(text: string | undefined): RunRecord | undefined {
  const record: Partial<Record<keyof RunRecord, unknown>> | undefined = parseJsonObject(text);
  if (record === undefined) return undefined;
  const texts = [record.worker, record.slot, record.startTime, record.bootId, record.whenCutOff];
  const numbers = [record.generation, record.fencingToken, record.startedAt, record.restarts];
  const isValid =
    texts.every((value) => typeof value === "string") &&
    [...numbers, record.restartsAsked].every(Number.isFinite) &&
    Number.isInteger(record.pid) &&
    // Signalling the group of pid 0 or 1 would hit unrelated processes.
    (record.pid as number) > 1 &&
    ["number", "undefined"].includes(typeof record.readySince) &&
    Object.values(record.ports ?? {}).every(Number.isInteger) &&
    [record.cgroup, record.mark].every((text) => ["string", "undefined"].includes(typeof text));
  return isValid ? pick(record as RunRecord) : undefined;
}

/** Copies only the known fields. Earlier releases also stored the whole environment. */
function pick(record: RunRecord): RunRecord {
  const { worker, slot, generation, fencingToken, whenCutOff, restarts, restartsAsked } = record;
  const {
    pid,
    startTime,
    bootId,
    startedAt,
    readySince,
    cgroup,
    mark,
    isWrapper,
    stop,
    logPositions,
  } = record;
  return {
    worker,
    slot,
    generation,
    fencingToken,
    whenCutOff,
    restarts,
    restartsAsked,
    pid,
    startTime: upgradeStartTime(startTime),
    bootId,
    startedAt,
    ...(readySince !== undefined && { readySince }),
    ...(cgroup !== undefined && { cgroup }),
    ...(mark !== undefined && { mark }),
    ...(isWrapper && { isWrapper }),
    ...(record.hasPrimary && { hasPrimary: true }),
    ...(record.isIsolated && { isIsolated: true }),
    ...(record.user && { user: record.user }),
    ...(record.reloadKey && { reloadKey: record.reloadKey }),
    ...(record.isReloading && { isReloading: true }),
    ...(stop && { stop }),
    ...(logPositions && { logPositions }),
    ...(record.ports && { ports: record.ports }),
  };
}
