// Entry point of the primary process, which the agent starts for a worker with `run.cluster` or
// `ipc`. RULES is a ProcessRules object in JSON.
//
//     node run-cluster.js RULES PROGRAM ARGUMENT...

import { errorText } from "../../base/error-text.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Program, ReloadReport, ReloadRequest } from "../shared/protocols/worker-messages.ts";
import { SocketLink } from "./agent-link.ts";
import { forkChild } from "./fork-child.ts";
import { ProcessSet } from "./process-set.ts";

const [, , rules = "", ...command] = process.argv;
const path = process.env.PORTAL_CHANNEL;
const world = { network: systemNetwork, clock: systemClock };
const link = path === undefined ? undefined : new SocketLink(path, world);
const { PORTAL_NODE_OPTIONS: nodeOptions, ...variables } = process.env;

const first: Program = {
  generation: Number(variables.PORTAL_GENERATION),
  rules: JSON.parse(rules),
  command,
  environment: { ...variables, NODE_OPTIONS: nodeOptions },
};
const processes = new ProcessSet(first, {
  clock: systemClock,
  random: Math.random,
  fork: forkChild,
  onReady: () => link?.send({ type: "ready" }),
  report: (line) => void process.stderr.write(`portal: ${line}\n`),
  exit: (code) => process.exit(code),
});
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const) {
  process.on(signal, () => processes.signal(signal));
}

/** The state of the latest reload. The agent repeats its request until the reload has ended. */
let latest: ReloadReport | undefined;
if (first.rules.numberAs !== undefined) {
  link?.listenForReloads((request) => {
    if (request.id !== latest?.id) void reload(request);
    if (latest) link.send(latest);
  });
}

async function reload({ id, program }: ReloadRequest): Promise<void> {
  latest = { type: "reload", id, isOver: false };
  const problem = await replaceProcesses(program).catch(errorText);
  if (latest.id !== id) return;
  latest = { ...latest, isOver: true, ...(problem && { problem: problem.slice(0, 500) }) };
  link?.send(latest);
}

function replaceProcesses(program: Program): Promise<string | undefined> {
  // These variables were added when the primary was spawned, so the agent's message lacks them.
  const { PORTAL_RUN, HOME, USER, LOGNAME } = variables;
  const added = { PORTAL_RUN, HOME, USER, LOGNAME };
  const environment = { ...added, ...program.environment, PWD: program.directory ?? variables.PWD };
  return processes.reload({ ...program, environment });
}
