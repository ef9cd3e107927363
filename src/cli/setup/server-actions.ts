// Implements `portal servers`. Its commands run as root on a server of a cluster.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { runProgram } from "../../io/process/run-program.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { type ConvergeAccess, converge } from "../../operations/setup/cluster/converge.ts";
import { maxMembers } from "../../operations/setup/cluster/next-member-change.ts";
import { withAccess } from "../../operations/setup/cluster/plan-enrolment.ts";
import { recoverCluster } from "../../operations/setup/cluster/recover-cluster.ts";
import {
  checkRemoval,
  findServer,
  removeServer,
} from "../../operations/setup/cluster/remove-server.ts";
import type { Roster, RosterServer } from "../../operations/setup/cluster/roster.ts";
import { syncServer } from "../../operations/setup/cluster/sync-server.ts";
import { settingsPath } from "../../operations/setup/layout.ts";
import { machineSettings } from "../../operations/setup/machine-settings.ts";
import { drainAgent } from "../../scheduler/commands/cluster/drain-agent.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { type CommandRun, confirm } from "../context/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { awaitGoal } from "../worker/operation-actions.ts";
import type { WaitFlags } from "../worker/report-changes.ts";
import { onlyName, withOperator } from "../worker/scheduler-run.ts";
import { clusterDependencies, lockSettings } from "./this-machine.ts";

type RemoveFlags = WaitFlags & { readonly yes?: boolean };

export async function list(run: CommandRun): Promise<void> {
  const roster = await withCluster(run, (access) => converge(access));
  const servers = roster.servers.map(({ name, address, publicAddress, isUp, member }) => {
    const role = !member ? "none" : member.isLearner ? "learner" : "voter";
    const state = !isUp ? "down" : member?.isRunning === false ? "member is down" : "up";
    return { name, address, publicAddress, member: role, state };
  });
  if (run.isJson) return run.printJson({ servers });
  const head = ["NAME", "ADDRESS", "PUBLIC ADDRESS", "MEMBER", "STATE"];
  await run.cli.print(plainTable(head, servers.map(Object.values), run.screen));
  await run.printText(describeTolerance(roster));
}

export async function remove(run: CommandRun, words: string[], flags: RemoveFlags): Promise<void> {
  const name = onlyName(words, "server", "portal servers remove two");
  // This server may lose its own member, and must then know the others.
  await sync(run);
  await withCluster(run, async (access, ownId) => {
    const roster = await converge(access);
    const server = findServer(roster, name);
    if (server) {
      checkRemoval(roster, server);
      await vacate(run, server, flags);
    }
    const rest = await removeServer(access, server?.id);
    if (server?.id === ownId) await syncServer(access, ownId);
    await run.printText(`${name} has been removed. ${describeTolerance(rest)}`);
  });
}

export async function sync(run: CommandRun): Promise<void> {
  await checkServer(run);
  // A recovery that holds the lock changes the endpoints, so they are read afterwards.
  await lockSettings();
  await withCluster(run, syncServer);
}

export async function recover(run: CommandRun, words: string[], flags: { readonly yes?: boolean }) {
  if (words.length > 0) throw new UsageError(`recover takes no arguments: ${words.join(" ")}`);
  await checkServer(run);
  await lockSettings((text) => run.cli.note(text));
  const { keptFolder, roster, waiting } = await recoverCluster({
    ...(await machineSettings(host, undefined, undefined)),
    ...clusterDependencies(run),
    ...(run.isJson && { report: () => {} }),
    copyMember,
    continueAlone: (await import("../../store/server/continue-alone.ts")).continueAlone,
    async confirm(text) {
      run.cli.note(text);
      if (!flags.yes) await confirm(run.cli);
    },
  });
  const isReplaced = (name: string) => roster.servers.some((server) => server.name === name);
  const lost = roster.removed.filter(({ lostAt, name }) => lostAt && !isReplaced(name));
  if (run.isJson) return run.printJson({ keptFolder, lost: lost.map((it) => it.name), waiting });
  const lines = [
    keptFolder
      ? `The cluster has been recovered. The store as it was stays in ${keptFolder}, until you delete it.`
      : "The cluster has been recovered already. Nothing needs to change.",
    ...lost.map((it) => `${it.name} is removed. Take ${it.publicAddress} out of your DNS records.`),
    ...waiting.map(({ app, server, isLost }) =>
      isLost
        ? `The kept data of ${app} was on ${server}. Restore its last backup with \`sudo portal data restore ${app}\`.`
        : `${app} waits for ${server}. Start that server. If it is lost too, run \`sudo portal servers remove ${server}\` and \`sudo portal data restore ${app}\`.`,
    ),
    "The other apps start within a minute. Check them with `sudo portal status`.",
    describeTolerance(roster),
    "Add servers that have Portal installed.",
    "  laptop$ ssh root@SERVER portal token create --join | ssh root@NEW portal setup --join -",
  ];
  await run.printText(lines.join("\n"));
}

/** Links are followed, so that the copy shares no file with the original. */
async function copyMember(source: string, target: string): Promise<void> {
  await host.run("mkdir", "--mode=700", target);
  const { exitCode, errors } = await runProgram(["cp", "-aL", `${source}/member`, target]);
  if (exitCode !== 0) throw new Error(errors);
}

function describeTolerance({ servers, members }: Roster): string {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const running = voters.filter(({ isRunning }) => isRunning);
  if (running.length >= maxMembers) return "The store survives the loss of any server.";
  const down = members.find(({ isRunning }) => !isRunning)?.server?.name;
  const remedy = down
    ? `Start ${down}, or replace it with \`portal setup --join - --replace ${down}\`.`
    : servers.length < maxMembers
      ? "With three servers, it survives the loss of any."
      : "Another server adds a member within a minute.";
  return `The store needs ${running.map(({ name }) => name).join(" and ")}. ${remedy}`;
}

/** Moves the instances of a running server elsewhere. Those of a dead one have moved already. */
async function vacate(run: CommandRun, server: RosterServer, flags: RemoveFlags): Promise<void> {
  const { name, publicAddress, isUp } = server;
  await withOperator(run, async (author) => {
    const { data, agents } = await readClusterState(author.store);
    const kept = [...data].flatMap(([app, { agent }]) => (agent === name ? app : [])).join(", ");
    if (kept && isUp)
      throw new OperationError(
        `Cannot remove ${name}: it has the kept data of ${kept}`,
        `move each app first. Run \`portal stop --app APP\` and \`portal data backup\` on ${name}, and then \`portal data restore APP\` and \`portal start --app APP\` on another server`,
      );
    if (kept)
      run.cli.note(
        `Warning: ${name} has the kept data of ${kept}. \`portal data restore APP\` starts an app from its last backup.`,
      );
    run.cli.note(
      `${name} will stop serving for good. Take ${publicAddress} out of your DNS records. Its disk keeps every secret of the cluster, so erase it before you give it away.`,
    );
    if (!flags.yes) await confirm(run.cli);
    if (!agents.has(name)) return;
    const { goal } = await drainAgent(author, name, "its server is being removed");
    if (isUp) await awaitGoal(run, author.store, goal, { ...flags, wait: true });
  });
}

async function withCluster<Result>(
  run: CommandRun,
  use: (access: ConvergeAccess, ownId: string) => Promise<Result>,
): Promise<Result> {
  await checkServer(run);
  const settings = await machineSettings(host, undefined, undefined);
  const ownId = settings.files.member.get("SERVER_ID");
  return withAccess({ ...settings, ...clusterDependencies(run) }, (access) => use(access, ownId));
}

async function checkServer(run: CommandRun): Promise<void> {
  if (run.globals.endpointsSource === "flag")
    throw new UsageError("servers does not take --endpoints", "run it on one of the servers");
  if (!(await host.read(settingsPath("member")).catch(() => undefined))?.includes("SERVER_ID="))
    throw new OperationError(
      "This machine is not part of a cluster, or you are not root",
      "`sudo portal setup --private-address IP` lets other servers join it",
    );
}
