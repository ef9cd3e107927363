// An app is a worker whose specification has `processes`. This file derives the specifications of
// the workers APP.NAME from it. plan/app-processes.ts writes and updates those workers.

import { z } from "zod";
import { updateOf } from "./update-defaults.ts";
import { type RequestedSpec, type WorkerSpec, workerSpecSchema } from "./worker-spec.ts";

/** The planner's notes in the record of a process. */
export const derivedSchema = z.object({
  /** These identify the release that it has: the main worker's create revision and generation. */
  appRevision: z.number(),
  appGeneration: z.number(),
  /** The generation of the main worker that last changed this specification. */
  changedIn: z.number(),
  /** The `count` that the release lists. The worker's own differs after an operator scales it. */
  listedCount: z.number().optional(),
  /** If the app has taken over an existing worker, the generation that each of them had then. */
  takeover: z.object({ generation: z.number(), appGeneration: z.number() }).optional(),
});

/** Whether the worker is the main worker of an app, even of one that has no other process. */
export function isApp(spec: Pick<WorkerSpec, "processes">): boolean {
  return spec.processes !== undefined;
}

/** Whether the app exists only to hold the secrets for its first deploy. */
export function isPlaceholder(spec: Pick<WorkerSpec, "processes" | "artifact">): boolean {
  return isApp(spec) && !spec.artifact;
}

/** Whether a change of the worker reaches other workers, even while it is stopped itself. */
export function hasProcesses(spec: Pick<WorkerSpec, "processes">): boolean {
  return Object.keys(spec.processes ?? {}).length > 0;
}

export function processWorkerName(app: string, process: string): string {
  return `${app}.${process}`;
}

/** Returns the key in `processes` from which a worker with `partOf` is derived. */
export function processNameOf({ name, partOf = "" }: Pick<WorkerSpec, "name" | "partOf">): string {
  return name.slice(partOf.length + 1);
}

/**
 * Returns the specifications of the app's other processes. They inherit the code, build, variables,
 * user and data of the main worker, and none of its other settings. A process that omits `count`
 * gets 1 here, although an existing worker keeps its own count.
 */
export function processSpecs(main: RequestedSpec): WorkerSpec[] {
  const { name: app, artifact, directory, keep, discard, buildCommand, buildTimeoutMs } = main;
  const { secrets, user, isolated, keepTypes, dataOf = artifact && app } = main;
  return Object.entries(main.processes ?? {}).map(([process, own]) => {
    const fields = {
      ...own,
      ...{ artifact, directory, keep, discard, dataOf, buildCommand, buildTimeoutMs },
      ...{ secrets, user, isolated, keepTypes },
      kind: own.kind ?? (own.schedule ? "job" : "service"),
      environment: { ...main.environment, ...own.environment },
      configuration: { ...main.configuration, ...own.configuration },
      // A process never returns to its old code alone. Its failure rolls back the whole app.
      update: { ...own.update, rollBack: false },
      partOf: app,
    };
    const defined = Object.entries(fields).filter(([, value]) => value !== undefined);
    const spec = workerSpecSchema.parse({ ...Object.fromEntries(defined), name: app });
    const update = updateOf({ ...spec, update: { ...spec.update, order: own.update?.order } });
    // The name is set last, because one that is too long must be reported instead of thrown.
    return { ...spec, update, name: processWorkerName(app, process) };
  });
}
