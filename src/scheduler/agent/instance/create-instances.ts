// Creates instances that use a given machine's clock, disk, network and processes.

import type { Disk } from "../../../io/disk/disk.ts";
import type { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import { installation } from "../../../io/installation.ts";
import { type ControlGroups, systemControlGroups } from "../../../io/process/control-groups.ts";
import { createProbes, type ProbeDependencies } from "./health/probes.ts";
import { ProcessInstance } from "./instance.ts";
import { systemCollapseRange } from "./logs/collapse-range.ts";
import type { LogIndexer } from "./logs/log-indexer.ts";
import { defaultPortRange, PortAllocator, type PortRange } from "./port-allocator.ts";
import { RunFiles } from "./run-files.ts";
import type { CreateInstance } from "./types.ts";

export interface InstancesOptions {
  /** The agent's own environment. Workers inherit it, except for Portal's own variables. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /**
   * Command that runs a module in threads. The default is run-threads.ts on the current Node
   * binary.
   */
  readonly threadRunner?: readonly string[];
  /** The ports that may be assigned to instances. */
  readonly portRange?: PortRange | undefined;
}

export interface InstancesDependencies extends ProbeDependencies {
  readonly disk: Disk;
  readonly reserve?: DiskReserve;
  readonly controlGroups?: ControlGroups | undefined;
  readonly currentEndpoints?: () => string;
  /** Returns a random number in [0, 1). */
  readonly random?: () => number;
}

/**
 * Variables that workers must not inherit: the agent's settings, which include passwords, and
 * Node's link to a parent process.
 */
const forPortal = /^(?:PORTAL_|ETCD_|ETCDCTL_|NODE_CHANNEL_|NODE_UNIQUE_ID$)/;
const forUser = /^(?:HOME|USER|LOGNAME|MAIL|XDG_.*)$/;

export function createInstances(
  options: InstancesOptions,
  dependencies: InstancesDependencies,
): CreateInstance {
  const threadRunner = options.threadRunner ?? installation.commandOf("worker/run-threads");
  const controlGroups = dependencies.controlGroups ?? systemControlGroups();
  const random = dependencies.random ?? Math.random;
  const collapseRange = systemCollapseRange(dependencies.processes);
  const rotations = new Map<string, Promise<unknown>>();
  const busyIndexers = new Set<LogIndexer>();
  return (instance, host) =>
    new ProcessInstance(instance, host, {
      ...dependencies,
      controlGroups,
      random,
      threadRunner,
      collapseRange,
      rotations,
      busyIndexers,
      inherited: inherit(options.environment, instance.spec.user !== undefined),
      ports: new PortAllocator(options.portRange ?? defaultPortRange, { ...dependencies, random }),
      files: new RunFiles(instance.folder, dependencies.reserve?.disk ?? dependencies.disk),
      createProbes: (context, run) => createProbes(context, dependencies, run),
    });
}

export function inherit(
  environment: InstancesOptions["environment"],
  isOtherUser: boolean,
): Record<string, string> {
  const inherited: Record<string, string> = {};
  for (const [name, value] of Object.entries(environment)) {
    if (value === undefined || forPortal.test(name)) continue;
    if (!(isOtherUser && forUser.test(name))) inherited[name] = value;
  }
  return inherited;
}
