// Continues a cluster that has lost its quorum for good from the member of this server.
//
// The member's data is never changed in place. A copy becomes the only member, gets a higher revision
// and records the lost servers as removed (see fence-servers.ts). Only then does it replace the data:
//
//     DATA/member            ->  DATA/before-recovery.TIME/member    the commit point
//     DATA/recovery/member   ->  DATA/member
//
// Before the commit point, the server is still a member of the old cluster, and a repeated command
// begins again with all its checks. After that point, it only completes the remaining steps, and
// `portal setup` and `portal servers sync` refuse to run. portal.service is disabled while the data
// is missing, so that a reboot does not start an empty member.

import { errorText } from "../../../base/error-text.ts";
import { OperationError } from "../../../base/operation-error.ts";
import type { Host } from "../../../io/process/system-host.ts";
import { delay } from "../../../io/time/delay.ts";
import { readClusterState } from "../../../scheduler/planner/state/cluster-state.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { readServers } from "../../../scheduler/shared/store/server-records.ts";
import { accounts, deployPort, localEndpoint, peerPort, urlOf } from "../layout.ts";
import type { MachineSettings } from "../machine-settings.ts";
import { loginOf } from "../store-users.ts";
import { disableStep, exists, memberFolder, readUnit, startSteps } from "../units.ts";
import { type ConvergeAccess, converge } from "./converge.ts";
import { fenceServers } from "./fence-servers.ts";
import { findCommittedRecovery, otherMemberAddresses, recoveryMarkerPath } from "./lost-quorum.ts";
import { hasLocalMember, withAccess } from "./plan-enrolment.ts";
import type { ClusterDependencies, Roster } from "./roster.ts";
import { clients, updateSettings } from "./sync-server.ts";

export interface RecoveryContext extends MachineSettings, ClusterDependencies {
  /** Copies the member in the data directory `source` to `target`, however long that takes. */
  copyMember(source: string, target: string): Promise<void>;
  /** See store/server/continue-alone.ts. */
  continueAlone(
    dataDir: string,
    edit: (endpoints: readonly string[]) => Promise<void>,
  ): Promise<void>;
  /** Rejects unless the user accepts the consequences that the text describes. */
  confirm(text: string): Promise<void>;
  report(text: string): void;
}

export interface Recovery {
  /** The directory with the member's old data. It is undefined if an earlier run has done everything. */
  readonly keptFolder: string | undefined;
  readonly roster: Roster;
  /** The apps whose kept data is on a server that is lost or down. */
  readonly waiting: readonly { app: string; server: string; isLost: boolean }[];
}

/** This covers the start of a member and an election. */
const quorumTimeoutMs = 15_000;

/** The caller must hold the lock of the settings. Rejects with an OperationError. */
export async function recoverCluster(context: RecoveryContext): Promise<Recovery> {
  let keptFolder = await findCommittedRecovery(context.host);
  if (keptFolder === undefined) {
    await startOwnMember(context);
    if (await hasQuorum(context)) return describeEarlierRecovery(context);
    keptFolder = await commitRecovery(context, await confirmLoss(context));
  }
  await startRecoveredMember(context);
  const recovery = await withAccess(context, describeRecovery);
  await context.host.remove(recoveryMarkerPath);
  await context.host.run("sync");
  return { ...recovery, keptFolder };
}

/** The quorum may lack only this member, which an interrupted run can have stopped. */
async function startOwnMember(context: RecoveryContext): Promise<void> {
  if (!(await hasLocalMember(context))) return;
  await context.host.run("systemctl", "enable", "portal");
  // The unit becomes ready only with a quorum.
  await context.host.run("systemctl", "start", "--no-block", "portal");
}

/** A login succeeds only with a quorum. */
function hasQuorum(context: RecoveryContext): Promise<boolean> {
  return withAccess(context, async ({ client, clock, login }) => {
    const deadline = clock.now() + quorumTimeoutMs;
    for (; clock.now() < deadline; await delay(clock, 500)) {
      const options = { timeoutMs: quorumTimeoutMs / 3 };
      const token = client.auth.authenticate(login.name, login.password, options);
      if (await token.then(Boolean, () => false)) return true;
    }
    return false;
  });
}

/** A run that was killed at its very end has printed nothing, so its repetition must succeed. */
async function describeEarlierRecovery(context: RecoveryContext): Promise<Recovery> {
  const recovery = await withAccess(context, describeRecovery);
  const { members, removed } = recovery.roster;
  const ownId = context.files.member.get("SERVER_ID");
  const isSurvivor = members.every(({ isLearner, server }) => isLearner || server?.id === ownId);
  if (isSurvivor && removed.some(({ lostAt }) => lostAt)) return recovery;
  throw refusal(
    "the store has a quorum",
    "`sudo portal servers list` shows the servers. Replace a dead one with `portal setup --join - --replace NAME` on a new server, or run `sudo portal servers remove NAME`",
  );
}

/** Returns the addresses of the lost servers. */
async function confirmLoss(context: RecoveryContext): Promise<string[]> {
  const { host, probe } = context;
  const others = await otherMemberAddresses(host);
  await refuseOtherMembers(context, others);
  await checkOwnMember(context, others);
  const answers = await Promise.all(others.map((address) => probe(address, deployPort)));
  const lost = others.filter((_, index) => !answers[index]);
  const running = others.filter((_, index) => answers[index]);
  const lines = [
    "The store has no quorum. If another server with a member can be started, do that instead, because it loses nothing.",
    ...running.map(
      (address) =>
        `The server at ${address} runs, but its member does not. Try \`sudo systemctl start portal\` there. Otherwise it stays in the cluster, and gets a new member.`,
    ),
    "This server will continue the cluster with its own copy of the store.",
    "  - Deploys, secrets and other changes that have not reached this server are lost. A token that was revoked by such a change works again.",
    ...lost.map(
      (address) =>
        `  - The server at ${address} is removed for good. Apps with kept data there continue only from their last backup.`,
    ),
    "  - A server that is only cut off keeps running apps and schedules until it reaches this one, and what it writes is lost. Turn it off if you can.",
  ];
  await context.confirm(lines.join("\n"));
  return lost;
}

async function refuseOtherMembers({ probe }: RecoveryContext, addresses: readonly string[]) {
  const answers = await Promise.all(addresses.map((address) => probe(address, peerPort)));
  const found = addresses.filter((_, index) => answers[index]).join(" and ");
  if (found)
    throw refusal(
      `another member answers at ${found}`,
      "two voters that reach each other need no recovery, so wait a minute, and read `journalctl -u portal` on both servers. To continue without that member, run `sudo systemctl disable --now portal` there, and repeat the command. If this server has no member, run the command there",
    );
}

async function checkOwnMember(context: RecoveryContext, others: readonly string[]): Promise<void> {
  const { host, files } = context;
  const folder = await memberFolder(host);
  if (!(await hasLocalMember(context)) || !(await exists(host, `${folder}/member`)))
    throw refusal(
      "this server has no member of the store",
      `start a server that has one (${others.join(", ") || "none is known"}), and run the command there. If all are lost for good, run \`portal setup --restore\` on an empty server`,
    );
  if (others.length === 0)
    throw refusal(
      "this server has the only member, which needs no other for its quorum",
      "`journalctl -u portal` shows why it does not answer",
    );
  const overrides = (await host.read("/etc/default/portal")) ?? "";
  const settings = `${files.member.text}\n${overrides}`.replace(/^\s*[#;].*/gm, "");
  if (/wal.dir/i.test(settings + (await readUnit(host, "portal")).invocation))
    throw refusal(
      "the member has a separate WAL directory",
      `stop portal.service, move that directory to ${folder}/member/wal, remove the setting, and repeat the command`,
    );
}

/** Prepares the recovered data, and moves the old data to the directory that it returns. */
async function commitRecovery(context: RecoveryContext, lost: readonly string[]): Promise<string> {
  const { host, clock, report } = context;
  const folder = await memberFolder(host);
  const staged = stagingOf(folder);
  const keptFolder = `${folder}/before-recovery.${Math.round(clock.wallNow())}`;
  report("Stop the member, and make a copy of its data the only member of the cluster");
  try {
    await host.run("systemctl", "stop", "portal");
    await host.run("rm", "-rf", staged);
    await context.copyMember(folder, staged);
    await context.continueAlone(staged, (urls) => editCopy(context, urls, lost));
    await host.run("chown", "-R", "portal:", staged);
    // A lost server may have returned meanwhile.
    await refuseOtherMembers(context, await otherMemberAddresses(host));
  } catch (error) {
    await host.run("rm", "-rf", staged);
    await startOwnMember(context);
    if (error instanceof OperationError) throw error;
    throw refusal(
      errorText(error),
      "the store is unchanged. Correct the cause, and repeat the command. If this member's data is unusable, run the command on another survivor, or `portal setup --restore` on an empty server",
    );
  }
  await disableStep(host, "portal", "").apply();
  await host.write(recoveryMarkerPath, keptFolder);
  await host.run("mkdir", "-p", keptFolder);
  await host.run("sync");
  await host.run("mv", `${folder}/member`, `${keptFolder}/member`);
  await host.run("sync");
  return keptFolder;
}

async function editCopy(
  context: RecoveryContext,
  endpoints: readonly string[],
  lost: readonly string[],
): Promise<void> {
  const login = loginOf(context.files.admin);
  await using client = context.connect({ endpoints, auth: login });
  const records = (await readServers(new ClientStore(client))).filter((it) => !it.isRemoved);
  if (!records.some(({ id }) => id === context.files.member.get("SERVER_ID")))
    throw new Error("the member's data does not list this server");
  const servers = records.filter(({ address }) => lost.includes(address));
  await fenceServers({ ...context, client, login }, servers);
}

/** Every step can be repeated, also after the member has accepted writes. */
async function startRecoveredMember(context: RecoveryContext): Promise<void> {
  const { host, files, address, report } = context;
  await placeRecoveredData(context, await memberFolder(host));
  // Neither a repair of the member nor a service may ever turn to a lost server.
  await updateSettings(host, "member", {
    ETCD_INITIAL_CLUSTER: `${files.member.get("ETCD_NAME")}=${urlOf(address, peerPort)}`,
    ETCD_INITIAL_CLUSTER_STATE: "existing",
  });
  for (const account of accounts)
    await updateSettings(host, account, { PORTAL_ENDPOINTS: localEndpoint });
  files.admin.set("PORTAL_ENDPOINTS", localEndpoint);
  report("Start the recovered member, and restart the services");
  for (const name of ["portal", ...clients.map((it) => `portal-${it}`)]) await restart(host, name);
}

async function placeRecoveredData({ host, clock }: RecoveryContext, folder: string): Promise<void> {
  const staged = stagingOf(folder);
  if (await exists(host, `${staged}/member`)) {
    await disableStep(host, "portal", "").apply();
    // An operator may have started the member while its data was missing.
    if (await exists(host, `${folder}/member`))
      await host.run("mv", `${folder}/member`, `${folder}/member.${Math.round(clock.wallNow())}`);
    await host.run("mv", `${staged}/member`, `${folder}/member`);
    await host.run("sync");
  }
  await host.run("rm", "-rf", staged);
}

/** A service that the operator has disabled stays off. */
async function restart(host: Host, name: string): Promise<void> {
  const unit = await readUnit(host, name);
  if (name !== "portal" && !unit.isEnabled && !unit.isActive) return;
  for (const step of startSteps(host, unit, "", true)) await step.apply();
}

async function describeRecovery(access: ConvergeAccess): Promise<Recovery> {
  const roster = await converge(access);
  const { data, agents } = await readClusterState(new ClientStore(access.client));
  const waiting = [...data].flatMap(([app, { agent, identity }]) => {
    const server = roster.servers.find(({ name }) => name === agent);
    // A replacement can have the name of the lost server.
    const isReplaced = (agents.get(agent)?.record?.identity ?? identity) !== identity;
    const isLost = isReplaced || (!server && roster.removed.some(({ name }) => name === agent));
    return isLost || server?.isUp === false ? [{ app, server: agent, isLost }] : [];
  });
  return { keptFolder: undefined, roster, waiting };
}

/** The copy is inside the data directory, which may be a mount point or a link to another disk. */
function stagingOf(folder: string): string {
  return `${folder}/recovery`;
}

function refusal(cause: string, hint: string): OperationError {
  return new OperationError(`Cannot recover the cluster: ${cause}`, hint);
}
