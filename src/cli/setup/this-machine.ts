// The connections and the lock that `portal setup` and `portal servers` share.

import { writeFile } from "node:fs/promises";
import { OperationError } from "../../base/operation-error.ts";
import { hostOf } from "../../base/text/address.ts";
import { Client, type ClientOptions } from "../../client/client.ts";
import { takeFlock } from "../../io/lock/flock.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { tryAddress } from "../../scheduler/agent/lease/member-probe.ts";
import type { CommandRun } from "../context/command-run.ts";

export const connect = (own: ClientOptions) =>
  new Client(
    { ...own, timeoutMs: 30_000, retry: { attempts: 4 }, holdsProcess: true },
    { userAgent: "portal-cli" },
  );

export function clusterDependencies(run: CommandRun) {
  const probe = (ip: string, port: number) =>
    tryAddress({ host: ip, port }).then(
      ({ localAddress }) => hostOf(localAddress),
      () => undefined,
    );
  return { host, clock, connect, probe, report: (text: string) => void run.printText(`  ${text}`) };
}

/** Waits until no other command changes this machine's settings. */
export function lockSettings(note?: (text: string) => void): Promise<void> {
  return awaitLock("/run/portal-settings.lock", "`portal setup` or `portal servers`", 2, note);
}

/**
 * Takes a lock that lasts until the process exits. The file holds the id of that process, so that
 * a waiting command can name it.
 */
export async function awaitLock(
  path: string,
  holder: string,
  minutes: number,
  note?: (text: string) => void,
) {
  const deadline = clock.now() + minutes * 60_000;
  for (let isFirst = true; (await takeFlock(path, "file")).isHeld === false; isFirst = false) {
    const running = `${holder} is running on this server, as process ${await host.read(path)}`;
    if (clock.now() > deadline) throw new OperationError(running, "wait until it has finished");
    if (isFirst) note?.(`${running}. Waiting for up to ${minutes} minutes, or until you kill it.`);
    await delay(clock, 500);
  }
  // Replacing the file would detach the lock from its path.
  await writeFile(path, String(process.pid)).catch(() => {});
}
