// Starts the Caddy of an agent that has no --front-door-socket. Under a root agent, Caddy runs with
// an ID of its own. It owns its state directory and the directory of its admin socket, so the agent
// writes to them only through caddy-storage.ts.

import { dirname, join } from "node:path";
import { errorText } from "../../../base/error-text.ts";
import { allowReading, allowTraversal } from "../../../io/disk/directory-access.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { platform } from "../../../io/platform/platform.ts";
import { caddyId, giveToId } from "../../../io/process/drop-root.ts";
import { requireProgram } from "../../../io/process/spawn-checks.ts";
import type { CompanionDependencies } from "../companion/companion.ts";
import { CaddyAdmin } from "./caddy-admin.ts";
import { bootstrapConfig } from "./caddy-config.ts";
import { asSeenByCaddy, type FrontDoorOptions, ownAdminSocket } from "./front-door-options.ts";

export class NoCaddyError extends Error {}

/** Prepares the directories, and returns the command that starts Caddy. */
export async function prepareCaddy(options: FrontDoorOptions, dependencies: CompanionDependencies) {
  const { program, adminSocket, siteSocket, folder, dataFolder } = options;
  const { disk, log } = dependencies;
  if (platform.pipePrefix !== undefined)
    throw new NoCaddyError("domains need an agent on Linux or macOS");
  if (!program)
    throw new NoCaddyError(
      `Caddy is not running on ${adminSocket}; install it (apt install caddy) and run \`portal setup\`, or start its service`,
    );
  const path = { PATH: process.env.PATH ?? "" };
  try {
    requireProgram({ command: [program], environment: path });
  } catch (error) {
    throw new NoCaddyError(
      `${errorText(error)}; install Caddy 2.6 or later (apt install caddy, brew install caddy), or set the agent's --caddy`,
    );
  }
  // Caddy recreates its socket at each reload, so a private directory protects it.
  await Promise.all([folder, dirname(adminSocket)].map((path) => disk.makeFolder(path)));
  await allowTraversal(dataFolder);
  const user = await giveToId(dirname(adminSocket), caddyId, log);
  // Version 0.3.0 ran Caddy as root, on the socket that only other agents still use.
  if (options.isUnderRoot) await new CaddyAdmin(ownAdminSocket(siteSocket, false)).stop();
  await giveToId(folder, caddyId, log);
  const seen = asSeenByCaddy(options);
  const config = JSON.stringify(bootstrapConfig(seen.adminSocket));
  // The configuration arrives through a pipe, which works on a full disk.
  const command = ["/bin/sh", "-c", 'exec "$0" run --config - <<END\n$CONFIG\nEND', program];
  const home = { HOME: seen.folder, XDG_DATA_HOME: seen.folder, XDG_CONFIG_HOME: seen.folder };
  // Caddy's heap is so small that the default of GOGC causes a collection every few hundred requests.
  const environment = { ...home, CONFIG: config, GOGC: "200" };
  return { command, environment, directory: dataFolder, user };
}

/** Copies the ACME server's CA file to where a Caddy with its own ID can read it. */
export async function shareCaFile(options: FrontDoorOptions, { disk }: CompanionDependencies) {
  if (!options.isUnderRoot || !options.acmeCaFile) return;
  const copy = join(options.dataFolder, asSeenByCaddy(options).acmeCaFile ?? "");
  const text = await readTextFile(disk, options.acmeCaFile);
  if (text === undefined) throw new Error(`cannot read ${options.acmeCaFile}`);
  if (text !== (await readTextFile(disk, copy))) await writeTextFile(disk, copy, text);
  await allowReading(copy);
}
