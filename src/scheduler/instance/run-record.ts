// run.json in an instance's folder: which process group runs there. Whoever comes later (an agent that was started
// again, the guard) finds the processes by it. There as long as something of the group may live. Nothing of their
// environment is in it, for that has secrets. Without libraries, as the guard is to stay small.

import type { WorkerSpec } from "../model/worker-spec.ts";

export interface RunRecord {
  readonly worker: string;
  readonly slot: string;
  readonly generation: number;
  readonly fencingToken: number;
  readonly whenCutOff: WorkerSpec["whenCutOff"];
  /** Also the process group's id. */
  readonly pid: number;
  /** As the system tells it, in its own unit: with the pid and the boot id it names one process for ever. */
  readonly startTime: string;
  readonly bootId: string;
  /** Milliseconds since 1970. */
  readonly startedAt: number;
  /** While it is ready; for an agent that takes it up. */
  readonly readySince?: number;
  readonly restarts: number;
  /** The order's `restarts` that this process has followed. */
  readonly restartsAsked: number;
  /** Where there is a control group for it: its folder. */
  readonly cgroup?: string;
  /** This and all that follows is missing in records of an earlier version. See HeldProcess. */
  readonly mark?: string;
  readonly isWrapper?: boolean;
  readonly stop?: WorkerSpec["stop"];
  /** Where its own lines begin in each of the instance's logs. */
  readonly logPositions?: readonly number[];
}

export const RUN_FILE = "run.json";

/** Undefined for anything but a whole record, as after a crash in the middle of writing. */
export function parseRunRecord(text: string): RunRecord | undefined {
  let record: Partial<Record<keyof RunRecord, unknown>>;
  try {
    record = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof record !== "object" || record === null) return undefined;
  const texts = [record.worker, record.slot, record.startTime, record.bootId, record.whenCutOff];
  const numbers = [record.generation, record.fencingToken, record.startedAt, record.restarts];
  const isWhole =
    texts.every((value) => typeof value === "string") &&
    [...numbers, record.restartsAsked].every(Number.isFinite) &&
    Number.isInteger(record.pid) &&
    // 0 and -1 would signal other groups than the one that is meant.
    (record.pid as number) > 1 &&
    ["number", "undefined"].includes(typeof record.readySince) &&
    [record.cgroup, record.mark].every((text) => ["string", "undefined"].includes(typeof text));
  return isWhole ? pick(record as RunRecord) : undefined;
}

/** What a record is to have, and no more: earlier versions wrote the whole environment as well. */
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
    startTime,
    bootId,
    startedAt,
    ...(readySince !== undefined && { readySince }),
    ...(cgroup !== undefined && { cgroup }),
    ...(mark !== undefined && { mark }),
    ...(isWrapper && { isWrapper }),
    ...(stop && { stop }),
    ...(logPositions && { logPositions }),
  };
}
