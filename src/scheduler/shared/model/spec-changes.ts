// Defines which changes to a worker's specification restart its instances.

import { isDeepStrictEqual } from "node:util";
import { cutOffPolicy } from "./cut-off-policy.ts";
import type { RequestedSpec, WorkerSpec } from "./worker-spec.ts";

/**
 * `restart` starts a new generation, which replaces the instances. `in-place` only rewrites the
 * worker's record. Orders keep the specification that they were created with, so `in-place` suits
 * only a field that agents never read.
 */
type ChangeEffect = "restart" | "in-place";

/**
 * The effect of changing each field. A group such as `resources` has one effect for all its
 * members.
 */
const changeEffects: Readonly<Record<keyof WorkerSpec, ChangeEffect>> = {
  name: "restart",
  kind: "restart",
  run: "restart",
  count: "in-place",
  schedule: "restart",
  timeLimitMs: "restart",
  environment: "restart",
  secrets: "restart",
  configuration: "restart",
  artifact: "restart",
  directory: "restart",
  keep: "restart",
  keepTypes: "restart",
  discard: "restart",
  assets: "restart",
  dataOf: "restart",
  buildCommand: "restart",
  buildTimeoutMs: "restart",
  releaseCommand: "restart",
  releaseTimeoutMs: "restart",
  backupCommand: "restart",
  // Agents never read it, but a rollback can only restore what a generation has recorded.
  dumpCommand: "restart",
  user: "restart",
  isolated: "restart",
  ports: "restart",
  expose: "restart",
  site: "restart",
  publish: "restart",
  stdin: "restart",
  ipc: "restart",
  resources: "restart",
  placement: "restart",
  priority: "restart",
  dependsOn: "restart",
  checks: "restart",
  restart: "restart",
  stop: "restart",
  update: "restart",
  logs: "restart",
  whenCutOff: "restart",
  processes: "restart",
  partOf: "restart",
};

const fields = Object.keys(changeEffects) as (keyof WorkerSpec)[];

/** Whether changing one specification into the other starts a new generation. */
export function needsGeneration(a: RequestedSpec, b: RequestedSpec): boolean {
  // Writing or omitting `whenCutOff` restarts nothing if the default has the same effect.
  const differs = (field: keyof WorkerSpec) =>
    field === "whenCutOff"
      ? cutOffPolicy(a) !== cutOffPolicy(b)
      : !isDeepStrictEqual(a[field], b[field]);
  return fields.some((field) => changeEffects[field] === "restart" && differs(field));
}

/** Whether the specifications differ in any field. */
export function specsDiffer(a: WorkerSpec, b: WorkerSpec): boolean {
  return fields.some((field) => !isDeepStrictEqual(a[field], b[field]));
}
