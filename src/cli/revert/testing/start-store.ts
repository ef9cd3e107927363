// Starts a member for one test, with a temporary directory for its backups.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { Portal, type PortalOptions } from "../../../portal.ts";
import { storeCommands } from "./store-commands.ts";

/** A member needs `isOnDisk` to save snapshots. */
export async function startStore(flags: PortalOptions["flags"] = {}, { isOnDisk = false } = {}) {
  const folder = await mkdtemp(join(tmpdir(), "portal-revert-"));
  const storage = isOnDisk ? { dataDir: join(folder, "data") } : { memory: true };
  const portal = await Portal.start({ ...storage, flags: { "bcrypt-cost": "4", ...flags } });
  onTestFinished(async () => {
    await portal.close();
    await rm(folder, { recursive: true });
  });
  return { portal, folder, ...storeCommands(portal.client, String(portal.endpoints)) };
}
