// The connections and the lock that `portal setup` and `portal servers` share.

import { OperationError } from "../../base/operation-error.ts";
import { hostOf } from "../../base/text/address.ts";
import { Client, type ClientOptions } from "../../client/client.ts";
import { takeFlock } from "../../io/lock/flock.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { tryAddress } from "../../scheduler/agent/member-probe.ts";
import type { CommandRun } from "../commands/command-run.ts";

export const connect = (own: ClientOptions) =>
  new Client({ ...own, timeoutMs: 30_000, retry: { attempts: 4 }, holdsProcess: true });

export function clusterDependencies(run: CommandRun) {
  const probe = (ip: string, port: number) =>
    tryAddress({ host: ip, port }).then(
      ({ localAddress }) => hostOf(localAddress),
      () => undefined,
    );
  return { host, clock, connect, probe, report: (text: string) => void run.printText(`  ${text}`) };
}

/** Waits until no other command changes this machine's settings. The lock lasts until the process exits. */
export async function lockSettings(): Promise<void> {
  for (const deadline = clock.now() + 120_000; ; await delay(clock, 500)) {
    if ((await takeFlock("/run/portal-settings.lock", "file")).isHeld !== false) return;
    if (clock.now() > deadline)
      throw new OperationError(
        "`portal setup` or `portal servers` is running",
        "wait until it has finished",
      );
  }
}
