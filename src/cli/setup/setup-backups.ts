// Implements `portal setup --restore`, which precedes the plan, and `--backup`, which follows it.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import * as settings from "../../operations/server-backup/backup-settings.ts";
import { Repository } from "../../operations/server-backup/repository.ts";
import * as server from "../../operations/server-backup/restore-server.ts";
import { serverFiles } from "../../operations/server-backup/server-files.ts";
import { findProgram } from "../../operations/setup/units.ts";
import { ClientStore } from "../../scheduler/store/client-store.ts";
import { askSecret } from "../ask-password.ts";
import { type CommandRun, confirm } from "../commands/command-run.ts";
import { describe, readServer } from "./data-actions.ts";
import { connect } from "./this-machine.ts";

export interface BackupFlags {
  readonly name?: string;
  readonly to?: string;
  readonly backup?: string;
  readonly restore?: string;
  readonly join?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const files = serverFiles();

/** Carries out --restore, if it is given, and returns where the backups came from. */
export async function restoreFirst(run: CommandRun, flags: BackupFlags) {
  const state = await server.readRestoreState(host);
  if (flags.restore === undefined ? flags.to : flags.join)
    throw new UsageError("--to requires --restore, which cannot be combined with --join");
  if (flags.restore === undefined && state === "started")
    throw new OperationError("A restore was interrupted", "repeat `portal setup --restore`");
  if (flags.restore === undefined) return undefined;
  const source = await readDestination(run, flags.restore);
  if (state === "done") {
    await run.cli.print("This server has been restored already. Its data stays as it is.\n");
    return source;
  }
  const key = await requireSecret(run, "RESTIC_PASSWORD", "Key of the backups");
  const repository = new Repository({ ...source, key, cacheFolder: files.cache });
  const dependencies = { host, repository, connect };
  const snapshot = await server.planServerRestore(flags, dependencies);
  await run.cli.print(`This server will be restored with ${describe(run, snapshot)}.\n`);
  run.cli.note("Warning: the old server must stay off, or both run the same apps and schedules.");
  if (flags.dryRun) return source;
  if (!flags.yes) await confirm(run.cli);
  await server.restoreServer(snapshot, files, dependencies);
  return source;
}

/** Completes --restore once the services run, and returns what the user must still check or do. */
export async function finishRestore(client: Client): Promise<string> {
  const steps = await server.finishRestore(client, (await readServer()).identity, files);
  return `\nAfter this restore:\n${steps.map((step) => `  - ${step}.\n`).join("")}`;
}

/**
 * Returns the step for --backup, whose result is a text for the user. By default, a restored server
 * backs up to `source`, with the credentials that have just worked.
 */
export async function planBackups(run: CommandRun, flag?: string, source?: settings.Destination) {
  if (flag === "off") {
    const apply = (client: Client) => settings.disableBackups(new ClientStore(client), source);
    return { text: "Turn off the backups of every server, and keep those that exist", apply };
  }
  const destination = flag === undefined ? source : await readDestination(run, flag);
  if (!destination) return undefined;
  const warning = settings.checkDirectory(destination, files.agentFolder);
  if (warning) run.cli.note(`Warning: ${warning}`);
  const apply = async (client: Client) => {
    const key = await settings.enableBackups(new ClientStore(client), destination, files.cache);
    // After a restore, the user may still want to choose another backup, or to turn them off.
    if (!source) await host.run("systemctl", "start", "--no-block", "portal-data-backup");
    return `\nKeep the key of the backups away from this server. Without it, nothing can be restored:\n  ${key}\n`;
  };
  return { text: `Back up every server to ${destination.location} every hour`, apply };
}

async function readDestination(run: CommandRun, location: string) {
  if ((await findProgram(host, "restic")) && (await findProgram(host, "sqlite3")))
    return settings.destinationOf(location, run.cli.io.env, (name) => requireSecret(run, name));
  const hint = "run `sudo apt install restic sqlite3` on every server";
  throw new OperationError("Backups need restic and sqlite3", hint);
}

async function requireSecret({ cli: { io } }: CommandRun, name: string, prompt = name) {
  const value = io.env[name] || (io.stdin.isTTY ? await askSecret(io, `${prompt}: `) : "");
  if (value.trim()) return value.trim();
  throw new UsageError(`${name} is not set`, "set it after sudo, or run the command on a terminal");
}
