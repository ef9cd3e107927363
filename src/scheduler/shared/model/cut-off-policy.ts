// Decides what happens to a worker's processes when their agent cannot renew its lease.

import type { WorkerSpec } from "./worker-spec.ts";

/** A `pinned` process runs as long as its agent does, because no other machine can replace it. */
export type CutOffPolicy = WorkerSpec["whenCutOff"] | "pinned";

export function cutOffPolicy({ whenCutOff, kind, keep }: WorkerSpec): CutOffPolicy {
  return whenCutOff === "stop" && kind === "service" && keep?.length ? "pinned" : whenCutOff;
}
