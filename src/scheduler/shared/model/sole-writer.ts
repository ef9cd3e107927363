// Identifies the services whose updates have a gap because only one process may use their kept data.

import type { WorkerSpec } from "./worker-spec.ts";

/** Whether one instance has the kept data, and its clients wait while it is replaced. */
export function isSoleWriter({ keep = [], count, update, site, expose }: WorkerSpec): boolean {
  return count === 1 && keep.length > 0 && update.order === "stop-first" && Boolean(site || expose);
}
