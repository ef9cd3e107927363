// Creates an Agent on the real machine, with a locked data directory, a guard, and real processes
// and sockets.

import { createHash, randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { join, resolve } from "node:path";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { DiskReserve } from "../../io/disk/disk-reserve.ts";
import { lockDirectory } from "../../io/lock/directory-lock.ts";
import { takeFlock } from "../../io/lock/flock.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { type SocketFolder, socketFolder } from "../../io/net/socket-folder.ts";
import { outboundAddress } from "../../io/net/udp.ts";
import { platform } from "../../io/platform/platform.ts";
import { AppUsers } from "../../io/process/app-users.ts";
import { openAppsUnit } from "../../io/process/apps-unit.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { systemMachine } from "../../io/runtime/machine-stats.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { PlannerLoop } from "../planner/planner-loop.ts";
import { restoreLockPath } from "../shared/kept-data/settle-restore.ts";
import { EventWriter } from "../shared/store/event-writer.ts";
import type { Store, StoreDependencies } from "../shared/store/store.ts";
import { Agent, type AgentOptions } from "./agent.ts";
import { serveSuspensions } from "./app-suspension.ts";
import { createCheckRuntimes } from "./assignment/check-runtimes.ts";
import { ownedChannels } from "./assignment/owned-channels.ts";
import { socketNameLength } from "./assignment/worker-channel.ts";
import type { CompanionDependencies } from "./companion/companion.ts";
import { AgentDirectory } from "./directory/agent-directory.ts";
import { OrphanReaper } from "./directory/orphan-reaper.ts";
import type { OnReport } from "./forwarder/address-table.ts";
import { FrontDoor } from "./front-door/front-door.ts";
import {
  type FrontDoorFlags,
  frontDoorOptions,
  hasCaddy,
} from "./front-door/front-door-options.ts";
import { GuardSupervisor } from "./guard/guard-supervisor.ts";
import { createInstances } from "./instance/create-instances.ts";
import { defaultPortRange, PortAllocator, type PortRange } from "./instance/port-allocator.ts";
import { InterruptedRestores } from "./kept-data/interrupted-restores.ts";
import { KeptDirectories } from "./kept-data/kept-directories.ts";
import { realReleaseSystem } from "./kept-data/release-system.ts";
import { localMemberFinder } from "./lease/local-member.ts";
import { Releases } from "./releases/releases.ts";
import { RequestLogs } from "./request-log/request-logs.ts";
import { Consoles } from "./requests/consoles.ts";
import { eraseApp } from "./requests/erase-app.ts";
import type { ConsoleDependencies } from "./requests/run-console.ts";
import { ForwarderSupervisor } from "./traffic/forwarder-supervisor.ts";
import { advertisedHost, Traffic } from "./traffic/traffic.ts";

export interface OpenAgentOptions extends AgentOptions {
  /** Data directory, created if missing. Only one agent can use it at a time. */
  readonly dataFolder: string;
  /** Environment that workers inherit, after Portal's own variables are removed. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Returns the list that has replaced `endpoints`, if the client follows the members. */
  readonly currentEndpoints?: () => string;
  /** Whether this agent campaigns to become the cluster's planner. */
  readonly plans: boolean;
  /** The host at which other machines reach the instances. By default it is detected. */
  readonly advertiseHost?: string | undefined;
  readonly frontDoor?: FrontDoorFlags;
  readonly portRange?: PortRange | undefined;
  /** The systemd unit that holds the workers and companions. See io/process/apps-unit.ts. */
  readonly appsUnit?: string | undefined;
}

export interface OpenAgentDependencies {
  readonly store: Store;
  readonly log: Logger;
  /** Must be the clock that the store's leases use. */
  readonly clock?: Clock;
}

/** Each start of an instance on a full disk takes a few kilobytes of this. */
const reserveBytes = 4 * 1024 * 1024;

/**
 * Starts an agent. Rejects with FAILED_PRECONDITION if another process has locked the data
 * directory. The lock is released when the agent exits.
 */
export async function openAgent(
  options: OpenAgentOptions,
  dependencies: OpenAgentDependencies,
): Promise<Agent> {
  const { store, log, clock = systemClock } = dependencies;
  const { currentEndpoints = () => options.endpoints } = options;
  const dataFolder = resolve(options.dataFolder);
  const disk = systemDisk;
  const { processes, controlGroups } = await openProcesses(options, log);
  const channels = join(dataFolder, "channels");
  await disk.makeFolder(channels);
  const lock = await lockDirectory(dataFolder);
  const requestLogs = new RequestLogs(dataFolder, { store, clock, log, disk });
  try {
    const randomId = () => randomBytes(12).toString("hex");
    const bootId = await processes.bootId();
    const reserve = new DiskReserve(join(dataFolder, "reserve"), disk);
    const place = { path: dataFolder, bootId };
    const folder = await AgentDirectory.open(place, { disk: reserve.disk, randomId });
    await reserve.fill(reserveBytes);
    const sockets = await socketFolder({
      wanted: channels,
      secret: folder.secret,
      nameBytes: socketNameLength,
    });
    const common = { clock, disk, processes };
    const traffic = openTraffic(
      { ...options, bootId },
      { store, clock, log, folder, sockets, requestLogs, processes, disk: reserve.disk },
    );
    const orphans = new OrphanReaper(dataFolder, { ...common, log });
    await orphans.killLocalJobs();
    const guard = new GuardSupervisor(dataFolder, { ...common, reserve });
    await guard.announce();
    const shared = {
      ...{ store, log, clock, disk, folder, requestLogs },
      releases: openReleases(options.name, folder, { store, clock, log, reserve }),
      appUsers: options.isolatesApps ? new AppUsers(dataFolder) : undefined,
      checkRuntimes: createCheckRuntimes(
        { environment: sharedEnvironment(options) },
        { disk: realReleaseSystem.disk, processes },
      ),
      createInstance: createInstances(
        { environment: sharedEnvironment(options), portRange: options.portRange },
        { ...common, reserve, controlGroups, currentEndpoints, network: systemNetwork },
      ),
    };
    const settings = { ...options, hasCaddy: () => hasCaddy(options.frontDoor ?? {}) };
    const agent = new Agent(settings, {
      ...shared,
      traffic,
      planner: options.plans
        ? new PlannerLoop({ name: `agent ${options.name}` }, { store, clock, log })
        : undefined,
      machine: systemMachine(dataFolder),
      guard,
      localMember: localMemberFinder(currentEndpoints, store),
      orphans,
      openChannel: ownedChannels(folder, sockets, clock),
      openEraser: (tails) => (request) => eraseApp(request, { ...shared, tails }),
      openConsoles: (tails) => openConsoles(options, { ...shared, tails }),
    });
    const suspensions = await serveSuspensions(dataFolder, {
      ...shared,
      ...common,
      disk: reserve.disk,
      network: systemNetwork,
    });
    // Workers that keep running reconnect to their sockets and obey whatever listens there. Another
    // user could create a temporary directory again once it has been removed.
    const unlock = () =>
      void Promise.all([
        agent.leavesWorkers || sockets.close(),
        suspensions.close(),
        lock.release(),
      ]);
    agent.ended.then(unlock, unlock);
    // Only the servers of `portal setup` restore data, and their agents isolate apps.
    if (options.isolatesApps)
      settleRestores(options.name, dataFolder, agent, { store, clock, log });
    return agent;
  } catch (error) {
    await requestLogs.close();
    await lock.release();
    throw error;
  }
}

/** A failure of the apps' unit is only a warning, because the workers can also run beside the agent. */
async function openProcesses({ appsUnit }: OpenAgentOptions, log: Logger) {
  const warn = (error: unknown) =>
    void log.warn(
      `cannot use ${appsUnit}, so workers may stop with the agent: ${errorText(error)}`,
    );
  const unit = appsUnit === undefined ? undefined : await openAppsUnit(appsUnit).catch(warn);
  const processes = systemProcesses((pid) => unit?.add(pid).catch(warn));
  return { processes, controlGroups: unit?.controlGroups };
}

function sharedEnvironment(options: OpenAgentOptions): OpenAgentOptions["environment"] {
  if (!options.isolatesApps) return options.environment;
  const variables = Object.entries(options.environment);
  return Object.fromEntries(variables.filter(([name]) => /^(?:PATH|TZ|LANG|LC_\w+)$/.test(name)));
}

function openReleases(
  agent: string,
  { path, identity }: AgentDirectory,
  common: StoreDependencies & { readonly reserve: DiskReserve },
): Releases {
  const events = new EventWriter(`${agent}-data`, common);
  const kept = new KeptDirectories(
    { dataFolder: path, agent, identity },
    { ...realReleaseSystem, ...common, events },
  );
  return new Releases(path, { ...realReleaseSystem, ...common, kept });
}

/** Runs until the agent ends. */
function settleRestores(name: string, dataFolder: string, agent: Agent, common: StoreDependencies) {
  const events = new EventWriter(`${name}-restores`, common);
  const lock = () => takeFlock(restoreLockPath, "file");
  const restores = new InterruptedRestores(
    { agent: name, dataFolder },
    { ...common, disk: realReleaseSystem.disk, events, lock },
  );
  void restores.poll();
  const close = () => restores.close();
  agent.ended.then(close, close);
}

function openConsoles(options: OpenAgentOptions, dependencies: ConsoleDependencies): Consoles {
  const { name: agent, portRange = defaultPortRange } = options;
  return new Consoles(
    { ...options, agent },
    {
      ...dependencies,
      events: new EventWriter(`${agent}-console`, dependencies),
      createPorts: () =>
        new PortAllocator(portRange, { network: systemNetwork, random: Math.random }),
      findHost: () => findHost(options),
    },
  );
}

async function findHost({ advertiseHost, endpoints }: OpenAgentOptions): Promise<string> {
  return advertiseHost ?? advertisedHost(endpoints, outboundAddress);
}

type OpenTrafficDependencies = StoreDependencies &
  CompanionDependencies & {
    readonly folder: AgentDirectory;
    readonly sockets: SocketFolder;
    readonly requestLogs: RequestLogs;
  };

function openTraffic(
  options: OpenAgentOptions & { readonly bootId: string },
  { folder, sockets, requestLogs, ...common }: OpenTrafficDependencies,
): Traffic {
  // Containers share their host's boot id, and cloned machines share a host name.
  const place = { agent: options.name, machine: `${hostname()}/${options.bootId}` };
  const socketFor = (purpose: string) => {
    const name = createHash("sha256").update(`${folder.secret}\n${purpose}`).digest("base64url");
    return join(sockets.path, name.slice(0, socketNameLength));
  };
  const system = {
    ...common,
    network: systemNetwork,
    ensureFolder: sockets.ensure,
  };
  const door = frontDoorOptions(options.frontDoor ?? {}, folder.path, socketFor("sites"));
  // Caddy cannot connect to a named pipe.
  const siteSocket = platform.pipePrefix === undefined ? door.siteSocket : undefined;
  const forwarder = {
    ...place,
    socket: socketFor("forwarder"),
    siteSocket,
    dataFolder: folder.path,
  };
  const openForwarder = (onReport: OnReport) =>
    new ForwarderSupervisor(forwarder, {
      ...system,
      onReport,
      onRequests: (report) => requestLogs.record(report),
    });
  // On Windows, a forwarder that knows no tunnels may keep serving after an upgrade.
  const secret = siteSocket && folder.secret;
  return new Traffic(
    { ...place, secret, http: door.http },
    {
      ...common,
      findHost: () => findHost(options),
      openAddresses: (onReport) => new FrontDoor(door, { ...system, onReport, openForwarder }),
    },
  );
}
