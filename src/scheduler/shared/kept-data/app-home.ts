// Finds the home directory of an isolated app. It survives deploys like kept data, but belongs to one
// agent and does not pin the app.
//
//     homes/USER/home/    the home. Only the agent's user can write to the directories above it
//     homes/USER/         the home of a user that release 0.3.0 has created, which owns this directory

import { join } from "node:path";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { appUserName } from "../../../io/process/app-users.ts";

/** The home's name in a staging directory and in the manifest of a backup. */
export const homeEntry = "home";

/** Returns the real path of the app's home, or undefined if this agent has none. */
export async function findHome(disk: TreeDisk, dataFolder: string, app: string) {
  const outer = await disk.realPath(join(dataFolder, "homes", appUserName(app)));
  if (outer === undefined) return undefined;
  // The agent follows no link that the app could have made.
  const isOfApp = (await disk.statEntry(outer))?.uid !== process.getuid?.();
  const home = isOfApp ? outer : await disk.realPath(join(outer, homeEntry));
  return home && (await disk.statEntry(home))?.isDirectory() ? home : undefined;
}

/** Returns the place of the home of a user that does not exist yet. */
export function newHomePath(dataFolder: string, app: string): string {
  return join(dataFolder, "homes", appUserName(app), homeEntry);
}
