// Agents of earlier releases drop the fields of a specification that they do not know. For some
// fields they would then run the worker wrongly, so the planner uses only agents that list them.

import { probeVariables } from "./ports.ts";
import type { WorkerSpec } from "./worker-spec.ts";

/** The fields that an agent must support. Agents list them as `features` in their record. */
export const agentFeatures = [
  "artifact",
  "ports",
  "expose",
  "publish",
  "timeLimitMs",
  "ipc",
  "stdin",
] as const satisfies readonly (keyof WorkerSpec)[];

export function featuresOf(spec: WorkerSpec): string[] {
  // Earlier agents would take a probe's placeholders literally, or fail to read the order.
  const probes = [spec.checks.start, spec.checks.ready, spec.checks.live];
  const hasPlaceholder = probes.some((check) => check && probeVariables(check.probe).length > 0);
  return agentFeatures.filter((field) =>
    field === "stdin"
      ? spec.stdin === "open"
      : spec[field] !== undefined || (field === "ports" && hasPlaceholder),
  );
}
