// Compares this machine with a production server, and plans the steps that are missing.
//
// Planning changes nothing. Every step is atomic or can be repeated, so the next run completes an
// interrupted one. Passwords are on disk before the store requires them, and the agent and Transfer
// are enabled only after that. A marker file exists while a plan is being applied. It tells the next
// run that the services may not have loaded their settings yet.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { PortalError } from "../../client/errors.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { Host } from "../../io/process/system-host.ts";
import { delay } from "../../io/time/delay.ts";
import type { CaddyAdmin } from "../../scheduler/agent/front-door/caddy-admin.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { fetchInvitation } from "./cluster/invitation.ts";
import { lostQuorumHint, refuseDuringRecovery } from "./cluster/lost-quorum.ts";
import { joinFileSteps, planEnrolment } from "./cluster/plan-enrolment.ts";
import type { ClusterDependencies } from "./cluster/roster.ts";
import { caddyVersionWarnings, findFrontDoorProblem } from "./front-door-check.ts";
import {
  accounts,
  frontDoorSocket,
  localEndpoint,
  settingsPath,
  setupFolder,
  trustedPath,
} from "./layout.ts";
import { identitySteps } from "./machine-identity.ts";
import { type MachineSettings, machineSettings } from "./machine-settings.ts";
import { checkUnits } from "./preflight.ts";
import { canLogIn, ensureStoreUsers, type Login, loginOf } from "./store-users.ts";
import {
  cgroupSteps,
  disableStep,
  findProgram,
  installSteps,
  isCaddyUnconfigured,
  readUnit,
  type Step,
  sliceSteps,
  startSteps,
  type Unit,
  unitFailure,
  writeSteps,
} from "./units.ts";

export interface SetupOptions {
  /** The agent's name, unless it has one or `agentFlags` sets one. */
  readonly hostName: string;
  readonly agentFlags: Readonly<Record<string, string | undefined>>;
  readonly publicAddress?: string | undefined;
  readonly privateAddress?: string | undefined;
  /** The IP addresses of this machine, except for loopback. */
  readonly ownAddresses: readonly string[];
  /** The address for deploy tokens, unless `publicAddress` has ever been set. */
  readonly externalHost: string;
  /** A join token, or a join file of version 0.3.0. */
  readonly join?: string | undefined;
  /** The name of a dead server whose place this one takes. */
  readonly replaces?: string | undefined;
  /** The CA certificates of the ACME directory. They are copied to where Caddy can read them. */
  readonly acmeCa?: string | undefined;
  /** A user with the role root, for a store that already has authentication. */
  readonly login?: Login | undefined;
}

export interface SetupDependencies extends ClusterDependencies {
  readonly caddy: Pick<CaddyAdmin, "config">;
  /** Receives the text of each change of the cluster. */
  report(text: string): void;
  /** Changes a restored store once it runs, before the other services start. */
  readonly adaptStore?: ((client: Client) => Promise<void>) | undefined;
}

export interface SetupPlan {
  readonly settings: MachineSettings;
  readonly steps: readonly Step[];
  readonly warnings: readonly string[];
  /** Applies the steps, and waits until the agent has registered and the front door answers. */
  apply(): Promise<void>;
  /** Connects as the administrator, which works once the plan has been applied. */
  connect(): Client;
}

type Context = SetupOptions &
  SetupDependencies &
  MachineSettings & {
    /** True until a machine that joins a cluster has all its settings. */
    readonly isJoining: boolean;
  };

const markerPath = `${setupFolder}/incomplete`;
const frontDoor = "portal-front-door";
const apps = "portal-apps";
const backupTimer = "portal-data-backup.timer";
const servers = "portal-servers";
const startup = { timeoutMs: 60_000, pollMs: 250 };

/** The services, in the order in which they start. */
const purposes: Readonly<Record<string, string>> = {
  portal: "the store, with automatic compaction",
  [frontDoor]: "Caddy, which serves your domains on ports 80 and 443",
  [apps]: "holds the apps, so that they outlive the agent",
  "portal-agent": "runs each app as its own user",
  "portal-transfer": "accepts deploys from other machines, and serves the dashboard on loopback",
  "portal-backup": "backs up the store",
  [backupTimer]: "backs up this server every hour, if --backup has named a location",
  [servers]: "follows the changes of the cluster",
};

/** Rejects with an OperationError if the machine cannot be set up safely. */
export async function planSetup(
  options: SetupOptions,
  dependencies: SetupDependencies,
): Promise<SetupPlan> {
  const { host } = dependencies;
  const context = await chooseSettings(options, dependencies);
  const { files, address, isJoining } = context;
  const hasCaddy = (await findProgram(host, "caddy")) !== undefined;
  const names = Object.keys(purposes).filter(
    (name) => (hasCaddy || name !== frontDoor) && (address !== "" || name !== servers),
  );
  const units = await Promise.all(names.map((name) => readUnit(host, name)));
  const isFirstRun = (await host.read(files.agent.path)) === undefined;
  if (isFirstRun || isJoining) await checkUnits(host, units);
  const enrolment = address === "" ? undefined : await planEnrolment(context, isJoining);
  if (isFirstRun) await checkStore(context, enrolment?.inheritsName);

  const steps = [
    ...(isJoining ? await localStoreSteps(context) : []),
    ...(await fileSteps(context, units)),
  ];
  const needsRestart = steps.length > 0 || (await host.read(markerPath)) !== undefined;
  const warnings = [...(await missingPrograms(host)), ...context.warnings];
  if (enrolment?.lacksQuorum)
    warnings.push(`The store does not answer. If it has no quorum, ${lostQuorumHint}.`);
  if (hasCaddy) warnings.push(...(await caddyVersionWarnings(host)));
  const caddy = await readUnit(host, "caddy");
  if (caddy.isActive || caddy.isEnabled) {
    if (await isCaddyUnconfigured(host, caddy))
      steps.push(disableStep(host, "caddy", "which only serves a welcome page on port 80"));
    else
      warnings.push(
        "caddy.service has been configured, so setup leaves it alone. Portal cannot serve domains while it uses ports 80 and 443. To free them, run `sudo systemctl disable --now caddy`.",
      );
  }
  const started = units.filter(({ name }) => name !== "portal" || enrolment?.hasMember !== false);
  const store = started.find(({ name }) => name === "portal");
  if (store)
    steps.push(
      ...(await unitSteps(context, store, needsRestart)),
      ...(await userSteps(context, needsRestart)),
      ...adaptationSteps(context),
    );
  if (enrolment && (enrolment.isDue || needsRestart)) steps.push(enrolment.step);
  for (const unit of started)
    if (unit !== store) steps.push(...(await unitSteps(context, unit, needsRestart)));
  if (options.privateAddress !== undefined && options.join === undefined)
    steps.push(...(await joinFileSteps(context)));
  const apply = async () => {
    if (steps.length > 0) await host.write(markerPath, "");
    await applySteps(steps, enrolment?.lacksQuorum === true);
    await awaitServices(
      context,
      started.filter((unit) => !unit.isMasked),
    );
    await host.remove(markerPath);
  };
  const connect = () => connectAs(context, loginOf(files.admin));
  return { settings: context, steps, warnings, apply, connect };
}

/** Without a quorum, the member does not become ready and refuses logins, whichever step notices it. */
async function applySteps(steps: readonly Step[], lacksQuorum: boolean): Promise<void> {
  try {
    for (const step of steps) await step.apply();
  } catch (error) {
    if (!lacksQuorum || !(error instanceof OperationError)) throw error;
    throw new OperationError(error.message, `if the store has no quorum, ${lostQuorumHint}`);
  }
}

async function chooseSettings(
  options: SetupOptions,
  dependencies: SetupDependencies,
): Promise<Context> {
  const { host } = dependencies;
  const { privateAddress, publicAddress, ownAddresses } = options;
  await refuseDuringRecovery(host);
  const isSetUp = (await host.read(settingsPath("member"))) !== undefined;
  // A machine that has joined, but only with an agent or not completely, has a login of its own.
  const join = options.join ?? (isSetUp ? undefined : await host.read(settingsPath("agent")));
  const invitation = join === undefined ? undefined : await fetchInvitation(join, dependencies);
  if (
    isSetUp &&
    invitation &&
    (await host.read(trustedPath)) !== invitation.authority.certificate
  ) {
    const hint = "run this command on the new machine";
    throw new UsageError("Cannot join: this machine has been set up with its own store", hint);
  }
  const settings = await machineSettings(host, privateAddress, invitation);
  const { files, address } = settings;
  if (address === "" && options.replaces !== undefined)
    throw new UsageError("--replace requires --join");
  if (address !== "" && !ownAddresses.includes(address))
    throw new UsageError(
      `This machine no longer has the address ${address}`,
      "pass its new one to --private-address",
    );
  // Kept data is pinned to the agent's name, which must therefore outlast a new host name.
  files.agent.setFlags({ name: files.agent.getFlag("name") ?? options.hostName });
  files.agent.setFlags(options.agentFlags);
  // Without this flag, the agent would start a Caddy of its own as root, once one is installed.
  files.agent.setFlags({ "front-door-socket": frontDoorSocket });
  files.transfer.setFlags({ "deploy-address": publicAddress });
  if (address !== "") files.member.set("ETCD_NAME", files.agent.getFlag("name") ?? "");
  const isJoining = !isSetUp && invitation !== undefined;
  const acmeCa = options.acmeCa ?? (isJoining ? invitation.acmeCa : undefined);
  return { ...options, ...dependencies, ...settings, acmeCa, isJoining };
}

/** Checks that setup can use the store, and that a new agent's name is free. */
async function checkStore(context: Context, inheritsName = false): Promise<void> {
  const { host, files, login, isJoining } = context;
  const isStopped = !isJoining && !(await readUnit(host, "portal")).isActive;
  // The local member has no certificate yet.
  await using client = isJoining
    ? connectAs(context, loginOf(files.agent))
    : context.connect({ endpoints: localEndpoint, ...(login && !isStopped && { auth: login }) });
  const name = files.agent.getFlag("name") ?? "";
  const found = await client.kv.count(keys.agent(name)).catch((error: PortalError) => error);
  if (isStopped) {
    if (found instanceof PortalError && found.reason === "unavailable") return;
    const problem = `a server other than portal.service uses ${localEndpoint}`;
    throw new OperationError(`Cannot set up this machine: ${problem}`, "stop that server");
  }
  if (found instanceof Error) throw storeFailure(context, found);
  if (found.count === 0 || inheritsName) return;
  const hint = "stop that agent, or choose another name with --name";
  throw new OperationError(`Cannot set up this machine: an agent is already named ${name}`, hint);
}

function storeFailure({ files }: Context, error: Error): Error {
  const hint = "if the store has authentication of its own, repeat the command with --user root";
  const endpoint = files.agent.get("PORTAL_ENDPOINTS");
  return new OperationError(`Cannot use the store at ${endpoint}: ${error.message}`, hint);
}

/** Makes way for the cluster's member on a machine that joins. */
async function localStoreSteps(context: Context): Promise<Step[]> {
  const { isActive, isEnabled } = await readUnit(context.host, "portal");
  if (isActive && !(await hasUnusedMember(context)))
    throw new OperationError(
      "Cannot join: portal.service runs a store with data on this machine",
      "if nothing needs that store, run `sudo systemctl stop portal`, and repeat the command. Its files are kept",
    );
  return isActive || isEnabled
    ? [disableStep(context.host, "portal", "whose store is not the cluster's")]
    : [];
}

async function unitSteps(context: Context, unit: Unit, needsRestart: boolean): Promise<Step[]> {
  // A restart of the front door would refuse connections. The agent reconfigures it instead,
  // which requires its admin socket. A restart of the apps' unit would stop them.
  const restarts =
    unit.name === frontDoor
      ? !(await context.caddy.config().catch(() => false))
      : needsRestart && unit.name !== apps;
  return startSteps(context.host, unit, purposes[unit.name] as string, restarts);
}

async function fileSteps(context: Context, units: readonly Unit[]): Promise<Step[]> {
  const { host, files } = context;
  const steps: Step[] = [];
  for (const unit of units) steps.push(...(await installSteps(host, unit)));
  steps.push(...(await cgroupSteps(host)), ...(await sliceSteps(host)));
  steps.push(...(await identitySteps(host, context.authority, context.address)));
  if (context.acmeCa) {
    const path = `${setupFolder}/acme-ca.pem`;
    steps.push(...(await writeSteps(host, path, context.acmeCa, "public")));
    files.agent.setFlags({ "acme-ca-file": path });
  }
  // The next run takes a machine with member.env to be set up, and one with only agent.env to be joining.
  const others = accounts.map((account) => files[account]);
  for (const file of context.isJoining ? [...others, files.member] : [files.member, ...others])
    steps.push(...(await writeSteps(host, file.path, file.text)));
  return steps;
}

async function userSteps(context: Context, mayBeIncomplete: boolean): Promise<Step[]> {
  const { files, login = loginOf(files.admin) } = context;
  const users = accounts.map((account) => ({
    ...loginOf(files[account]),
    isRoot: account === "admin" || account === "backup",
  }));
  if (!mayBeIncomplete) {
    await using client = connectAs(context, undefined);
    if ((await Promise.all(users.map((user) => canLogIn(client, user)))).every(Boolean)) return [];
  }
  const apply = async () => {
    await using client = connectAs(context, login);
    await ensureStoreUsers(client, users).catch((error) => {
      throw storeFailure(context, error);
    });
  };
  const text =
    "Give the services store users, and require a password from every client of the store";
  return [{ text, apply }];
}

function adaptationSteps(context: Context): Step[] {
  const { adaptStore, files } = context;
  if (!adaptStore) return [];
  const apply = async () => {
    await using client = connectAs(context, loginOf(files.admin));
    await adaptStore(client).catch((error) => {
      throw error instanceof PortalError ? storeFailure(context, error) : error;
    });
  };
  return [{ text: "Adapt the restored store to this machine", apply }];
}

/** Returns true if the member that the package has started was never written to. */
export async function hasUnusedMember({
  host,
  connect,
}: Pick<Context, "host" | "connect">): Promise<boolean> {
  if (!(await readUnit(host, "portal")).isActive) return false;
  await using client = connect({ endpoints: localEndpoint });
  return await Promise.all([client.kv.count(allKeys), client.cluster.memberList()]).then(
    ([{ header }, { members }]) => header.revision === 1 && members.length === 1,
    () => false,
  );
}

async function missingPrograms(host: Host): Promise<string[]> {
  const advice = {
    caddy:
      "Caddy is not installed, and --domain needs it. Run `sudo apt install caddy`, and repeat `sudo portal setup`.",
    node: "Node.js is not in /usr/bin or /usr/local/bin. If your apps need it, run `sudo apt install nodejs`.",
    npm: "npm is not in /usr/bin or /usr/local/bin. If your apps need it, run `sudo apt install npm`.",
  };
  const paths = await Promise.all(Object.keys(advice).map((name) => findProgram(host, name)));
  return Object.values(advice).filter((_, index) => paths[index] === undefined);
}

/** systemd reports the agent as ready before it has reached the store, and Caddy without any port. */
async function awaitServices(context: Context, units: readonly Unit[]): Promise<void> {
  const { host, clock, files } = context;
  await using client = connectAs(context, loginOf(files.agent));
  const agent = files.agent.getFlag("name") ?? "";
  const awaitUnit = async (name: string, findProblem: () => Promise<string | undefined>) => {
    if (!units.some((unit) => unit.name === name)) return;
    const deadline = clock.now() + startup.timeoutMs;
    for (let problem = await findProblem(); problem; problem = await findProblem()) {
      if (clock.now() > deadline) throw await unitFailure(host, name, problem);
      await delay(clock, startup.pollMs);
    }
  };
  await awaitUnit("portal-agent", async () => {
    const found = await client.kv.count(keys.agent(agent)).catch(() => undefined);
    return found?.count ? undefined : "has not registered";
  });
  await awaitUnit(frontDoor, () =>
    findFrontDoorProblem(context.caddy, client, agent).catch(
      (error) => `cannot be checked: ${error.message}`,
    ),
  );
  for (const { name } of units)
    if (!(await readUnit(host, name)).isActive) throw await unitFailure(host, name, "has stopped");
}

function connectAs({ connect, files, authority }: Context, auth: Login | undefined): Client {
  const endpoints = files.agent.get("PORTAL_ENDPOINTS").split(",");
  return connect({ endpoints, tls: { ca: authority.certificate }, ...(auth && { auth }) });
}
