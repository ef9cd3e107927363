// Closes Caddy's ports before the forwarder stops. Caddy would otherwise answer with errors, and
// browsers and load balancers try another server only if they cannot connect. The guard uses this
// file too, so it must not load the client.

import { join } from "node:path";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import { CaddyAdmin } from "./caddy-admin.ts";

/** This file in the data directory holds the path of the admin socket of the agent's Caddy. */
const fileName = "caddy-admin-socket";
/** A Caddy that hangs must not hold up a shutdown. */
const timeoutMs = 3_000;

/** Requests in flight continue, and the next agent opens the ports again. Never rejects. */
export async function closePorts(admin: CaddyAdmin, clock: Clock): Promise<void> {
  const close = async () => {
    const { apps, ...rest } = (await admin.config()) ?? {};
    if (apps) await admin.load(rest);
  };
  await waitAtMost(clock, timeoutMs, close()).catch(() => undefined);
}

/** Enables `closeRecordedPorts`. A full disk must not keep the door closed, so this never rejects. */
export async function recordAdminSocket(
  dataFolder: string,
  socket: string,
  disk: Disk,
): Promise<void> {
  await writeTextFile(disk, join(dataFolder, fileName), socket).catch(() => undefined);
}

/** Closes the ports on behalf of an agent that is no longer running. Never rejects. */
export async function closeRecordedPorts(
  dataFolder: string,
  disk: Disk,
  clock: Clock,
): Promise<void> {
  const socket = await readTextFile(disk, join(dataFolder, fileName)).catch(() => undefined);
  if (socket) await closePorts(new CaddyAdmin(socket), clock);
}
