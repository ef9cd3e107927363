// Entry point that the agent starts for a worker with `run.cluster`. RULES is a ProcessRules object
// in JSON.
//
//     node run-cluster.js RULES NODE ARGUMENT...

import cluster from "node:cluster";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { SocketLink } from "./agent-link.ts";
import { ProcessSet } from "./process-set.ts";

const [, , rulesText = "", node = "", exec = "", ...args] = process.argv;
const path = process.env.PORTAL_CHANNEL;
const world = { network: systemNetwork, clock: systemClock };
const link = path === undefined ? undefined : new SocketLink(path, world);

// The cluster module has no option for the Node binary, and always uses `process.execPath`.
process.execPath = node;
cluster.setupPrimary({ exec, args, execArgv: [] });
const processes = new ProcessSet(JSON.parse(rulesText), {
  clock: systemClock,
  random: Math.random,
  fork: (variables) => cluster.fork(variables),
  onReady: () => link?.send({ type: "ready" }),
  report: (line) => void process.stderr.write(`portal: ${line}\n`),
  exit: (code) => process.exit(code),
});
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const) {
  process.on(signal, () => processes.stop(signal));
}
