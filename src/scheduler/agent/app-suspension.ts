// Suspends an app's processes for a moment, so that a backup can copy a database without a lock.
//
//     suspend.sock   a socket for the agent's own user. A client sends a worker's name and a newline,
//                    and receives a newline once the processes of that worker's app have had SIGSTOP
//     suspended      names the app while its processes may be suspended
//
// No failure may leave an app suspended. The agent therefore sends the signals, and not the backup.
// It resumes the app when the connection ends, which also happens if the backup is killed, and at
// the latest after `maxSuspensionMs`. If the agent itself is killed, the next one finds the file.

import { join } from "node:path";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { Logger } from "../../base/log/logger.ts";
import { restrictToOwner } from "../../io/disk/directory-access.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import {
  type Connection,
  type Network,
  noopHandler,
  type PrivateListenOptions,
} from "../../io/net/network.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { appOf } from "../shared/model/names.ts";
import { maxSuspensionMs, suspensionSocket } from "../shared/protocols/suspension.ts";
import { type RunsDependencies, readRuns, treeOf } from "./directory/orphan-reaper.ts";

export interface SuspensionDependencies extends RunsDependencies {
  readonly network: Pick<Network, "listen">;
  readonly clock: Clock;
  readonly log: Logger;
}

const maxNameLength = 256;

/** The caller must hold the directory's lock. Never rejects, because backups can do without it. */
export async function serveSuspensions(
  dataFolder: string,
  dependencies: SuspensionDependencies,
): Promise<{ close(): Promise<void> }> {
  const { disk, network, clock, log } = dependencies;
  const marker = join(dataFolder, "suspended");
  const queue = new SerialQueue();
  const resume = async () => {
    const app = await readTextFile(disk, marker);
    if (app === undefined) return;
    await signalApp(dataFolder, app, "SIGCONT", dependencies);
    await disk.remove(marker);
  };
  const suspend = async (app: string, connection: Connection, ended: Promise<void>) => {
    await writeTextFile(disk, marker, app);
    await signalApp(dataFolder, app, "SIGSTOP", dependencies);
    connection.write(Buffer.from("\n"));
    await waitAtMost(clock, maxSuspensionMs, ended);
  };
  const warn = (error: unknown) => log.warn("cannot suspend or resume an app", { error });
  const accept = (connection: Connection) => {
    const ended = withResolvers<void>();
    let request = "";
    const onData = (chunk: Buffer) => {
      request += chunk.toString();
      if (request.length > maxNameLength) return connection.destroy();
      if (!request.endsWith("\n")) return;
      connection.handler = { ...connection.handler, onData() {} };
      void queue
        .run(() => suspend(appOf(request.trim()), connection, ended.promise).finally(resume))
        .catch(warn)
        .finally(() => connection.destroy());
    };
    const onEnd = () => (request.endsWith("\n") ? ended.resolve() : connection.destroy());
    connection.handler = { ...noopHandler, onData, onEnd, onClose: () => ended.resolve() };
  };
  await resume().catch(warn);
  const path = suspensionSocket(dataFolder);
  const options: PrivateListenOptions = { path, exclusive: true, isPrivate: true };
  const listener = await disk
    .remove(path)
    .then(() => network.listen(options, accept))
    .catch((error) => void log.debug(`cannot listen on ${path}`, { error }));
  await restrictToOwner(path);
  return {
    async close() {
      await listener?.close();
      await queue.whenIdle();
    },
  };
}

/**
 * Parents are suspended before their children and resumed after them. A shell with job control
 * would otherwise see its command stop, and put it into the background.
 */
async function signalApp(
  dataFolder: string,
  app: string,
  signal: "SIGSTOP" | "SIGCONT",
  dependencies: RunsDependencies,
): Promise<void> {
  const runs = (await readRuns(dependencies.disk, dataFolder)).filter(
    ({ worker }) => appOf(worker) === app,
  );
  const rows = (await Promise.all(runs.map((run) => treeOf(run, dependencies).find()))).flat();
  rows.sort((a, b) => Number(a.startTime) - Number(b.startTime) || a.pid - b.pid);
  if (signal === "SIGCONT") rows.reverse();
  for (const row of rows) dependencies.processes.signal(row, signal);
}
