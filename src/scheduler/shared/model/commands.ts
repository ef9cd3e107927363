// Describes the jobs that run beside a worker's instances, with its code and settings: the build
// command, the release command and consoles.

import { createHash } from "node:crypto";
import { type WorkerSpec, type WorkerSpecInput, workerSpecSchema } from "./worker-spec.ts";

/**
 * Returns a job that runs once with the worker's code, variables, user and data. It reserves no
 * resources, so it can be placed even when the worker fills every machine. It has no limits either,
 * because those are sized for an instance, and a bundler or a migration can need many times as much.
 */
export function commandJob(
  spec: WorkerSpec,
  own: Partial<WorkerSpecInput> & Pick<WorkerSpecInput, "run">,
): WorkerSpec {
  const { name, environment, secrets, configuration, artifact, directory, user } = spec;
  const { keep, discard, dataOf, buildCommand, buildTimeoutMs } = spec;
  return workerSpecSchema.parse({
    ...{ name, environment, secrets, configuration, artifact, directory, user },
    ...{ keep, discard, dataOf, buildCommand, buildTimeoutMs },
    ...(spec.keepTypes && { keepTypes: spec.keepTypes }),
    ...(spec.isolated && { isolated: true }),
    kind: "job",
    placement: { labels: spec.placement.labels },
    restart: { policy: "never" },
    logs: { ...spec.logs, stderrApart: undefined },
    ...own,
  });
}

/** Identifies a release command together with its code. The command succeeds once for each key. */
export function releaseKeyOf({ artifact, releaseCommand }: WorkerSpec): string | undefined {
  if (releaseCommand === undefined) return undefined;
  return createHash("sha256").update(`${artifact?.sha256} ${releaseCommand}`).digest("base64url");
}

/** The planner recognizes a failed build by this text in an instance's message. */
export const buildFailure = "the build command failed";
