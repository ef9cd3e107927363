// Agents of earlier releases drop the fields of a specification that they do not know. For some
// fields they would then run the worker wrongly, so the planner uses only agents that list them.

import type { WorkerSpec } from "./worker-spec.ts";

/** The fields that an agent must support. Agents list them as `features` in their record. */
export const agentFeatures = ["artifact"] as const satisfies readonly (keyof WorkerSpec)[];

export function featuresOf(spec: WorkerSpec): string[] {
  return agentFeatures.filter((field) => spec[field] !== undefined);
}
