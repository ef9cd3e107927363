// Compares this machine with a production server, and plans the steps that are missing.
//
// Planning changes nothing. Every step is atomic or can be repeated, so the next run completes an
// interrupted one. Passwords are on disk before the store requires them, and the agent and Transfer
// are enabled only after that. A marker file exists while a plan is being applied. It tells the next
// run that the services may not have loaded their settings yet.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client, ClientOptions } from "../../client/client.ts";
import { PortalError } from "../../client/errors.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { Host } from "../../io/process/system-host.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { CaddyAdmin } from "../../scheduler/front-door/caddy-admin.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { findFrontDoorProblem } from "./front-door-check.ts";
import {
  accounts,
  certificatePath,
  frontDoorSocket,
  keyPath,
  localEndpoint,
  settingsPath,
  setupFolder,
} from "./layout.ts";
import {
  firstMachineSettings,
  joinedMachineSettings,
  type MachineSettings,
} from "./machine-settings.ts";
import { checkUnits } from "./preflight.ts";
import type { SettingsFile } from "./settings-file.ts";
import { canLogIn, ensureStoreUsers, type Login } from "./store-users.ts";
import {
  cgroupSteps,
  disableStep,
  findProgram,
  installSteps,
  isCaddyUnconfigured,
  readUnit,
  type Step,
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
  /** The text of the first machine's join file. */
  readonly join?: string | undefined;
  /** The CA certificates of the ACME directory. They are copied to where Caddy can read them. */
  readonly acmeCa?: string | undefined;
  /** A user with the role root, for a store that already has authentication. */
  readonly login?: Login | undefined;
}

export interface SetupDependencies {
  readonly host: Host;
  readonly clock: Clock;
  readonly caddy: Pick<CaddyAdmin, "config">;
  connect(options: ClientOptions): Client;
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

type Context = SetupOptions & SetupDependencies & MachineSettings;

const markerPath = `${setupFolder}/incomplete`;
const frontDoor = "portal-front-door";
const apps = "portal-apps";
const backupTimer = "portal-data-backup.timer";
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
};

/** Rejects with an OperationError if the machine cannot be set up safely. */
export async function planSetup(
  options: SetupOptions,
  dependencies: SetupDependencies,
): Promise<SetupPlan> {
  const { host } = dependencies;
  const settings = await chooseSettings(options, host);
  const context = { ...options, ...dependencies, ...settings };
  const { member, agent } = settings.files;
  const hasCaddy = (await findProgram(host, "caddy")) !== undefined;
  // Without this flag, the agent would start a Caddy of its own as root, once one is installed.
  agent.setFlags({ "front-door-socket": frontDoorSocket });
  const names = member ? Object.keys(purposes) : [frontDoor, apps, "portal-agent", backupTimer];
  const units = await Promise.all(
    names.filter((name) => hasCaddy || name !== frontDoor).map((name) => readUnit(host, name)),
  );
  const isFirstRun = (await host.read(agent.path)) === undefined;
  if (isFirstRun) await checkUnits(host, units);
  if (isFirstRun || options.join !== undefined) await checkStore(context, isFirstRun);

  const steps = await fileSteps(context, units);
  const needsRestart = steps.length > 0 || (await host.read(markerPath)) !== undefined;
  const warnings = await missingPrograms(host);
  if (settings.key && (await host.read(settingsPath("join"))))
    warnings.push("The store gets a new certificate, so other machines must join again.");
  const caddy = await readUnit(host, "caddy");
  if (caddy.isActive || caddy.isEnabled) {
    if (await isCaddyUnconfigured(host, caddy))
      steps.push(disableStep(host, "caddy", "which only serves a welcome page on port 80"));
    else
      warnings.push(
        "caddy.service has been configured, so setup leaves it alone. Portal cannot serve domains while it uses ports 80 and 443. To free them, run `sudo systemctl disable --now caddy`.",
      );
  }
  if (!member && (await hasUnusedMember(context)))
    steps.push(disableStep(host, "portal", "whose store is empty and is not needed here"));
  for (const unit of units) {
    // A restart of the front door would refuse connections. The agent reconfigures it instead,
    // which requires its admin socket. A restart of the apps' unit would stop them.
    const restarts =
      unit.name === frontDoor
        ? !(await context.caddy.config().catch(() => false))
        : needsRestart && unit.name !== apps;
    steps.push(...startSteps(host, unit, purposes[unit.name] as string, restarts));
    if (unit.name === "portal") steps.push(...(await userSteps(context, needsRestart)));
  }
  const apply = async () => {
    if (steps.length > 0) await host.write(markerPath, "");
    for (const step of steps) await step.apply();
    await awaitServices(
      context,
      units.filter((unit) => !unit.isMasked),
    );
    await host.remove(markerPath);
  };
  const connect = () => connectAs(context, loginOf(settings.files.admin));
  return { settings, steps, warnings, apply, connect };
}

async function chooseSettings(options: SetupOptions, host: Host): Promise<MachineSettings> {
  const { join, privateAddress, publicAddress } = options;
  const hasMember = (await host.read(settingsPath("member"))) !== undefined;
  if (hasMember && join !== undefined) {
    const hint = "run this command on the new machine";
    throw new UsageError("Cannot join: this machine has been set up with its own store", hint);
  }
  const isJoined = !hasMember && (join ?? (await host.read(settingsPath("agent")))) !== undefined;
  if (isJoined && (privateAddress ?? publicAddress) !== undefined)
    throw new UsageError("--private-address and --public-address apply only to the first machine");
  const settings = await (isJoined
    ? joinedMachineSettings(host, join)
    : firstMachineSettings(host, privateAddress));
  const { agent, transfer } = settings.files;
  // Kept data is pinned to the agent's name, which must therefore outlast a new host name.
  agent.setFlags({ name: agent.getFlag("name") ?? options.hostName });
  agent.setFlags(options.agentFlags);
  transfer?.setFlags({ "deploy-address": publicAddress });
  return settings;
}

/** Checks that setup can use the store, and that a new agent's name is free. */
async function checkStore(context: Context, isFirstRun: boolean): Promise<void> {
  const { host, files, login } = context;
  const isStopped = files.member && !(await readUnit(host, "portal")).isActive;
  // The local member has no certificate yet.
  await using client = files.member
    ? context.connect({ endpoints: localEndpoint, ...(login && !isStopped && { auth: login }) })
    : connectAs(context, loginOf(files.agent));
  const name = files.agent.getFlag("name") ?? "";
  const found = await client.kv.count(keys.agent(name)).catch((error: PortalError) => error);
  if (isStopped) {
    if (found instanceof PortalError && found.reason === "unavailable") return;
    const problem = `a server other than portal.service uses ${localEndpoint}`;
    throw new OperationError(`Cannot set up this machine: ${problem}`, "stop that server");
  }
  if (found instanceof Error) throw storeFailure(context, found);
  if (!isFirstRun || found.count === 0) return;
  const hint = "stop that agent, or choose another name with --name";
  throw new OperationError(`Cannot set up this machine: an agent is already named ${name}`, hint);
}

function storeFailure({ files }: Context, error: Error): Error {
  const hint = files.member
    ? "if the store has authentication of its own, repeat the command with --user root"
    : "check that the first machine's firewall admits this one, and that the join file is current";
  const endpoint = files.agent.get("PORTAL_ENDPOINTS");
  return new OperationError(`Cannot use the store at ${endpoint}: ${error.message}`, hint);
}

async function fileSteps(context: Context, units: readonly Unit[]): Promise<Step[]> {
  const { host, files, certificate, key } = context;
  const steps: Step[] = [];
  for (const unit of units) steps.push(...(await installSteps(host, unit)));
  steps.push(...(await cgroupSteps(host)));
  if (key !== undefined) {
    const apply = async () => {
      // An interruption must not pair the old certificate with the new key.
      await host.remove(certificatePath);
      await host.write(keyPath, key);
      await host.run("chown", "portal", keyPath);
    };
    steps.push({ text: `Generate ${keyPath}`, apply });
  }
  steps.push(...(await writeSteps(host, certificatePath, certificate, "public")));
  if (context.acmeCa) {
    const path = `${setupFolder}/acme-ca.pem`;
    steps.push(...(await writeSteps(host, path, context.acmeCa, "public")));
    files.agent.setFlags({ "acme-ca-file": path });
  }
  for (const file of Object.values(files))
    steps.push(...(await writeSteps(host, file.path, file.text)));
  return steps;
}

async function userSteps(context: Context, mayBeIncomplete: boolean): Promise<Step[]> {
  const { files, login = loginOf(files.admin) } = context;
  const users = accounts.map((account) => ({
    ...loginOf(files[account] as SettingsFile),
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

function connectAs({ connect, files, certificate }: Context, auth: Login | undefined): Client {
  const endpoints = files.agent.get("PORTAL_ENDPOINTS").split(",");
  return connect({ endpoints, tls: { ca: certificate }, ...(auth && { auth }) });
}

function loginOf(file: SettingsFile): Login {
  return { name: file.get("PORTAL_USER"), password: file.get("PORTAL_PASSWORD") };
}
