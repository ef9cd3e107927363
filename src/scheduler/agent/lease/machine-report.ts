// Rewrites the agent's record in the store every ten seconds, with the machine's current resource
// usage.

import { platform } from "../../../io/platform/platform.ts";
import type { Machine } from "../../../io/runtime/machine-stats.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { eraseFeature, requestLogFeature } from "../../shared/model/agent-requests.ts";
import { sharedChunksFeature } from "../../shared/model/artifact.ts";
import { consoleFeature } from "../../shared/model/console.ts";
import { keys } from "../../shared/model/keys.ts";
import type { AgentRecord } from "../../shared/model/records.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import type { Store } from "../../shared/store/store.ts";
import type { Registration } from "./registration.ts";

export interface MachineOptions {
  readonly name: string;
  readonly identity: string;
  readonly version: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Cores that are withheld from workers. They are subtracted from the reported capacity. */
  readonly reserveCpu: number;
  readonly reserveMemoryBytes: number;
  /** Whether each app runs as its own OS user, with a clean environment. This requires root. */
  readonly isolatesApps?: boolean | undefined;
  /** Whether the machine can serve static files. */
  readonly hasCaddy?: () => boolean;
}

const intervalMs = 10_000;

export function agentRecord(
  options: MachineOptions,
  { machine, clock, startedAt }: { machine: Machine; clock: Clock; startedAt: number },
): AgentRecord {
  const { name, identity, version, labels, reserveCpu, reserveMemoryBytes } = options;
  const facts = machine.read();
  return {
    name,
    identity,
    version,
    features: [
      sharedChunksFeature,
      eraseFeature,
      requestLogFeature,
      ...agentFeatures,
      ...(options.hasCaddy?.() ? ["caddy"] : []),
      ...(platform.hasSignals ? [consoleFeature] : []),
      ...(options.isolatesApps ? ["isolation"] : []),
    ],
    labels: { ...labels },
    startedAt,
    reportedAt: Math.round(clock.wallNow()),
    ...facts,
    load: [...facts.load],
    cpuUsed: Math.round(facts.cpuUsed * 1_000) / 1_000,
    cpus: Math.max(0, facts.cpus - reserveCpu),
    memoryBytes: Math.max(0, facts.memoryBytes - reserveMemoryBytes),
  };
}

export interface MachineReportDependencies {
  readonly store: Pick<Store, "commit">;
  readonly clock: Clock;
  readonly record: () => AgentRecord;
  /** Called before each report. */
  readonly beforeReport: (record: AgentRecord) => void;
  /**
   * Called if the agent's record was deleted or replaced. The agent then no longer owns its slots.
   */
  readonly onDeregistered: () => void;
}

/** Reports periodically until the returned timer is cancelled. */
export function startMachineReport(
  { lease, createRevision }: Registration,
  { store, clock, record, beforeReport, onDeregistered }: MachineReportDependencies,
): Timer {
  return repeat(clock, intervalMs, async (signal) => {
    try {
      const value = record();
      beforeReport(value);
      const key = keys.agent(value.name);
      const change = { put: key, value: JSON.stringify(value), lease: lease.id };
      const { committed } = await store.commit([{ key, createRevision }], [change]);
      if (!committed && !signal.aborted) onDeregistered();
    } catch {
      // The next report supersedes this one. The lease watchdog handles a lasting loss of contact.
    }
  });
}
