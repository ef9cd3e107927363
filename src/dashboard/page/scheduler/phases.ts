// Maps the states of workers, instances and agents to badge colours.

import type { AgentView, InstanceView, WorkerStatus } from "../../../scheduler/commands/api/api.ts";
import type { Tone } from "../components/pill.tsx";

const statusTones: Readonly<Record<WorkerStatus, Tone>> = {
  running: "good",
  starting: "busy",
  updating: "busy",
  degraded: "warn",
  stopping: "quiet",
  stopped: "quiet",
  scheduled: "quiet",
  done: "good",
  failed: "bad",
  deleting: "quiet",
};

const phaseTones: Readonly<Record<InstanceView["phase"], Tone>> = {
  starting: "busy",
  running: "good",
  backoff: "warn",
  stopping: "quiet",
  failed: "bad",
  waiting: "warn",
  placed: "busy",
  lost: "bad",
};

const agentTones: Readonly<Record<AgentView["state"], Tone>> = {
  ready: "good",
  draining: "busy",
  drained: "quiet",
  lost: "bad",
};

/**
 * Returns the colour for a worker status. An unknown status from a newer server gets the neutral
 * colour.
 */
export const statusTone = (status: WorkerStatus): Tone => statusTones[status] ?? "quiet";
export const agentTone = (state: AgentView["state"]): Tone => agentTones[state] ?? "quiet";

export function phaseTone({ phase, ready, suspicion }: InstanceView): Tone {
  if (suspicion) return "bad";
  return phase === "running" && !ready ? "busy" : (phaseTones[phase] ?? "quiet");
}

export function phaseLabel({ phase, ready, suspicion }: InstanceView): string {
  if (suspicion) return "failing";
  return phase === "running" ? (ready ? "ready" : "not ready") : phase;
}
