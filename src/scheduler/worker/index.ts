// The entry point "portal-kv/worker", for programs that run under the scheduler.

import { isMainThread, workerData } from "node:worker_threads";
import { systemNetwork } from "../../io/net/network.ts";
import { readEnvironment } from "../../io/platform/environment.ts";
import { systemClock } from "../../io/time/clock.ts";
import { type AgentLink, SocketLink } from "./agent-link.ts";
import { type ThreadData, ThreadLink, threadDataKey } from "./thread-link.ts";
import { Worker } from "./worker.ts";

// Exports for applications.

export type { Configuration, ConfigurationChange } from "./configuration.ts";
export type { Stopping } from "./graceful-shutdown.ts";
export type { LeadOptions, Term } from "./leader-work.ts";
export type { Worker } from "./worker.ts";

const thread: ThreadData | undefined = isMainThread ? undefined : workerData?.[threadDataKey];
const link = openLink();

/**
 * This process, or this thread, as an instance of a worker.
 *
 * ```ts
 * const server = http.createServer(answer).listen(8080, () => worker.ready());
 * worker.onStopping(() => new Promise((resolve) => server.close(resolve)));
 * ```
 */
export const worker: Worker = new Worker(
  {
    environment: readEnvironment(),
    thread: { index: thread?.index ?? 0, count: thread?.count ?? 1 },
  },
  {
    clock: systemClock,
    link,
    exit: (code) => process.exit(code || process.exitCode),
    reportError: (error) => {
      const text = error instanceof Error ? error.stack : String(error);
      process.stderr.write(`${text}\n`);
    },
    onSignal,
    getsSignals: thread === undefined,
  },
);

function openLink(): AgentLink | undefined {
  if (thread !== undefined) return new ThreadLink(thread.port);
  const path = readEnvironment().PORTAL_CHANNEL;
  if (path === undefined || path === "") return undefined;
  return new SocketLink(path, { network: systemNetwork, clock: systemClock });
}

/**
 * Registers the stop signals. An agent can be configured to send any of them. Without an agent,
 * Ctrl-C starts a graceful shutdown, and a second Ctrl-C exits immediately.
 */
function onSignal(callback: () => void): void {
  if (!isMainThread) return;
  const signals = ["SIGTERM", "SIGINT"] as const;
  const more = link === undefined ? [] : (["SIGHUP", "SIGQUIT", "SIGUSR2"] as const);
  for (const signal of [...signals, ...more]) process.on(signal, callback);
  if (link !== undefined) return;
  process.once("SIGINT", () => process.on("SIGINT", () => process.exit(130)));
}
