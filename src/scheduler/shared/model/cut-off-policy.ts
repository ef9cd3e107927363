// Decides what happens to a worker's processes when their agent cannot renew its lease.
//
// The default is derived here and never stored. It therefore follows every later change of the
// worker, and a stored `whenCutOff` always applies. Earlier releases read a missing one as `stop`.

import type { RequestedSpec } from "./worker-spec.ts";

/**
 * - `stop`: the process is dead before its slot can be reassigned.
 * - `pinned`: it runs as long as its agent does, because no other machine can replace it.
 * - `serve-on`: it also outlives its agent by some minutes, because it has visitors.
 * - `run-on`: it needs no agent.
 */
export type CutOffPolicy = "stop" | "pinned" | "serve-on" | "run-on";

export function cutOffPolicy(spec: RequestedSpec): CutOffPolicy {
  if (spec.whenCutOff === "run-on") return "run-on";
  if (keepsServing(spec)) return "serve-on";
  return hasKeptData(spec) ? "pinned" : "stop";
}

/**
 * Whether the worker receives traffic, and need not stop for a replacement. It either runs beside
 * that in every update, or is a site whose kept data rules out a replacement on another machine.
 */
export function mayKeepServing(spec: RequestedSpec): boolean {
  const { kind, schedule, site, expose, publish, update } = spec;
  if (kind !== "service" || schedule || !(site || expose || publish)) return false;
  return update.order === "start-first" || (site !== undefined && hasKeptData(spec));
}

/** Whether an instance whose agent is lost serves until one on another machine has taken over. */
export function servesUntilReplaced(spec: RequestedSpec): boolean {
  return keepsServing(spec) && !hasKeptData(spec);
}

/** Whether an instance whose agent is lost keeps its slot, because its data is on that machine. */
export function staysWithData(spec: RequestedSpec): boolean {
  return hasKeptData(spec) && spec.whenCutOff !== "run-on";
}

function keepsServing(spec: RequestedSpec): boolean {
  return mayKeepServing(spec) && spec.whenCutOff !== "stop";
}

function hasKeptData({ kind, keep = [] }: RequestedSpec): boolean {
  return kind === "service" && keep.length > 0;
}
