// Entry point that the agent starts for a worker with `run.module`. RULES is a ThreadRules object
// in JSON.
//
//     node run-threads.js MODULE RULES [ARGUMENT...]

import { resolve } from "node:path";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { ThreadRules } from "../shared/protocols/worker-messages.ts";
import { SocketLink } from "./agent-link.ts";
import { ThreadSet } from "./thread-set.ts";

const graceMs = 10_000;
const [, , module = "", rulesText = "", ...args] = process.argv;
const rules: ThreadRules = JSON.parse(rulesText);
const path = process.env.PORTAL_CHANNEL;
const world = { network: systemNetwork, clock: systemClock };

const threads = new ThreadSet(
  { ...rules, module: resolve(module), arguments: args },
  {
    clock: systemClock,
    random: Math.random,
    link: path === undefined ? undefined : new SocketLink(path, world),
    report: (line) => void process.stderr.write(`portal: ${line}\n`),
    exit: (code) => process.exit(code),
  },
);
let isStopRequested = false;
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR2"] as const) {
  // The default grace period is a fallback. An agent sends the real one in a message before the
  // signal.
  process.on(signal, () => {
    if (!isStopRequested) threads.stop(graceMs);
    isStopRequested = true;
  });
}
