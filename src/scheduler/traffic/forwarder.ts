// The forwarder serves an agent's stable addresses in a separate process, so that connections
// survive a restart of the agent. It has no access to the store, and gets its routes from the agent.
//
// Without an agent, the routes become stale. The forwarder then exits when the guard stops the
// workers. It exits at once if another agent on this machine can take the addresses over.

import { join } from "node:path";
import { AutoResetEvent } from "../../base/async/wakeup.ts";
import { createLogger } from "../../base/log/logger.ts";
import { restrictToOwner } from "../../io/disk/directory-access.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { readTextFile } from "../../io/disk/text-file.ts";
import { type Connection, systemNetwork as network } from "../../io/net/network.ts";
import { platform } from "../../io/platform/platform.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";
import { deadlineFileName, parseDeadline } from "../agent/deadline.ts";
import { AddressTable, type OnReport, type Route } from "./address-table.ts";
import { type ForwarderLink, forwarderLink, mergeRoutes } from "./forwarder-link.ts";

export interface ForwarderOptions {
  readonly agent: string;
  readonly machine: string;
  readonly dataFolder: string;
  /** The path of the socket on which the agent connects. */
  readonly socket: string;
  /** The path of the socket on which Caddy connects. */
  readonly siteSocket?: string | undefined;
}

const pollMs = 500;
const firstRoutesTimeoutMs = 10_000;

/** Resolves when the process should exit. */
export async function forward(options: ForwarderOptions): Promise<void> {
  const routes = new Map<string, Route>();
  const wakeup = new AutoResetEvent(clock);
  let link: ForwarderLink | undefined;
  let mustExit = false;
  const write = (line: string) => link?.send({ line: JSON.parse(line) });
  const log = createLogger({ level: "info", format: "json", write, now: () => clock.wallNow() });
  const onReport: OnReport = (worker, report) => link?.send({ listener: { worker, report } });
  const table = new AddressTable(options.machine, {
    network,
    clock,
    log,
    onReport,
    siteSocket: options.siteSocket,
  });
  const accept = (connection: Connection) => {
    const accepted = forwarderLink(connection, (message) => {
      const { agent = options.agent, machine = options.machine } = message;
      mustExit ||= message.mustExit || agent !== options.agent || machine !== options.machine;
      wakeup.set();
      if (mustExit || !message.routes) return;
      const changes = [...message.routes];
      if (link !== accepted) {
        link?.close();
        link = accepted;
        for (const { id } of changes) routes.delete(id);
        for (const route of routes.values()) changes.push({ ...route, record: undefined });
      }
      mergeRoutes(routes, changes);
      table.update(changes);
    });
    void accepted.closed.then(() => {
      if (link === accepted) link = undefined;
      wakeup.set();
    });
  };
  const isFile = platform.pipePrefix === undefined;
  if (isFile) await systemDisk.remove(options.socket);
  const listener = await network.listen({ path: options.socket, exclusive: true }, accept);
  if (isFile) await restrictToOwner(options.socket);
  await wakeup.wait(firstRoutesTimeoutMs);
  while (!mustExit && !table.isUnused) {
    // An agent may connect while the deadline is being read.
    if (!link && !(await mayServeAlone(options, routes)) && !link) break;
    await wakeup.wait(pollMs);
  }
  mustExit = true;
  await Promise.all([listener.close(), table.close()]);
}

async function mayServeAlone(options: ForwarderOptions, routes: ReadonlyMap<string, Route>) {
  for (const { agent, record } of routes.values()) {
    if (agent !== options.agent && record?.machine === options.machine) return false;
  }
  const path = join(options.dataFolder, deadlineFileName);
  // An unreadable or half-written file is read again at the next poll.
  const text = await readTextFile(systemDisk, path).catch(() => "");
  const deadline = parseDeadline(text);
  return deadline ? uptimeMs() < deadline.stopAtMs : text !== undefined;
}
