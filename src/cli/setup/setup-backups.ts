// Implements `portal setup --restore`, which precedes the plan, and `--backup`, which follows it.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { PortalError } from "../../client/errors.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { systemClock } from "../../io/time/clock.ts";
import { awaitSites } from "../../operations/server-backup/await-sites.ts";
import { checkBackupPrograms } from "../../operations/server-backup/backup-programs.ts";
import * as settings from "../../operations/server-backup/backup-settings.ts";
import { Repository } from "../../operations/server-backup/repository.ts";
import {
  readRestoreRecord,
  readRestoreState,
  requireSameRestore,
  writeRestoreRecord,
} from "../../operations/server-backup/restore-record.ts";
import * as server from "../../operations/server-backup/restore-server.ts";
import {
  type AddressOptions,
  checkPublicAddress,
  readPublicHost,
} from "../../operations/server-backup/restored-addresses.ts";
import { serverFiles } from "../../operations/server-backup/server-files.ts";
import { frontDoorSocket } from "../../operations/setup/layout.ts";
import { CaddyAdmin } from "../../scheduler/agent/front-door/caddy-admin.ts";
import { probeDomain } from "../../scheduler/agent/front-door/probe-domain.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { type CommandRun, confirm } from "../context/command-run.ts";
import { askSecret } from "../terminal/ask-password.ts";
import { describe, readServer } from "./data-actions.ts";
import { explainDiskError } from "./restore-action.ts";
import { connect } from "./this-machine.ts";

export interface BackupFlags {
  readonly name?: string;
  readonly to?: string;
  readonly backup?: string;
  readonly restore?: string;
  readonly join?: string;
  readonly replace?: string;
  readonly allowDamaged?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const files = serverFiles();

/**
 * Carries out --restore, if it is given. Returns where the backups came from, and whether an earlier
 * run has restored the files.
 */
export async function restoreFirst(run: CommandRun, flags: BackupFlags, addresses: AddressOptions) {
  const state = await readRestoreState(host);
  if (flags.restore === undefined ? flags.to : flags.join)
    throw new UsageError("--to requires --restore, which cannot be combined with --join");
  if (flags.restore !== undefined && flags.replace !== undefined)
    throw new UsageError("--replace requires --join, which cannot be combined with --restore");
  if (flags.restore === undefined && flags.allowDamaged)
    throw new UsageError("--allow-damaged requires --restore");
  if (flags.restore === undefined && state === "started")
    throw new OperationError("A restore was interrupted", "repeat `portal setup --restore`");
  if (flags.restore === undefined) return undefined;
  const source = await readDestination(run, flags.restore);
  const { location } = source;
  if (state === "done") {
    await requireSameRestore(host, { ...flags, location });
    await run.cli.print("This server has been restored already. Its data stays as it is.\n");
    return { source, isRepeated: true };
  }
  const key = await requireSecret(run, "RESTIC_PASSWORD", "Key of the backups");
  const repository = new Repository({ ...source, key, cacheFolder: files.cache });
  const snapshot = await server.planServerRestore(flags, { host, repository, connect });
  const notes = await server.checkMachineFits({ repository, snapshot, files }, host, addresses);
  await run.cli.print(`This server will be restored with ${describe(run, snapshot)}.\n`);
  for (const warning of await server.describeLackingData(repository, snapshot))
    run.cli.note(`Warning: ${warning}.`);
  run.cli.note("Warning: the old server must stay off, or both run the same apps and schedules.");
  if (flags.dryRun) return { source, isRepeated: false };
  if (!flags.yes) await confirm(run.cli);
  const { to, allowDamaged } = flags;
  // A trial must not write to the real backups just because a repetition omits --backup off.
  const earlier = state === "started" ? (await readRestoreRecord(host))?.pendingBackup : undefined;
  const pendingBackup = flags.backup ?? (earlier === "off" ? earlier : location);
  const request = { location, to, allowDamaged, notes, pendingBackup };
  await server
    .restoreServer({ repository, snapshot, files }, request, host)
    .catch(explainDiskError);
  return { source, isRepeated: false };
}

/** Returns the step that adapts a restored store to this machine, unless it has been taken. */
export async function planStoreAdaptation() {
  if ((await readRestoreState(host)) !== "done") return undefined;
  if (!(await readRestoreRecord(host))?.pendingPaths) return undefined;
  return async (client: Client) => server.adaptStore(client, host, await readServer());
}

/**
 * Completes --restore once the services run. Returns what the user must still check or do, and an
 * error unless the sites answer.
 */
export async function finishRestore(run: CommandRun, client: Client, addresses: AddressOptions) {
  const store = new ClientStore(client);
  const { identity } = await readServer();
  const steps = await server.finishRestore(client, identity, files);
  await run.cli.print("Waiting for the apps ...\n");
  const caddy = new CaddyAdmin(frontDoorSocket);
  const { failures, notes } = await awaitSites(identity, {
    store,
    clock: systemClock,
    probe: (domain) => probeDomain(caddy, domain),
    report: (line) => void run.printText(`  ${line}`),
  }).catch((error) => {
    if (!(error instanceof PortalError)) throw error;
    throw new OperationError(`Cannot check the apps: ${error.message}`, "repeat the command");
  });
  const record = await readRestoreRecord(host);
  const address = checkPublicAddress(record?.publicHost, await readPublicHost(store), addresses);
  steps.push(...notes, ...(record?.notes ?? []), ...(address ? [address] : []));
  const text = `\nAfter this restore:\n${steps.map((step) => `  - ${step}.\n`).join("")}`;
  if (failures.length === 0) return { text };
  const error = new OperationError(
    ["The server has been restored, but not all of its apps answer.", ...failures].join("\n  "),
    "fix the causes and run `sudo portal restart --app APP`, or stop those apps. Repeat this command to check again, which leaves the data as it is",
  );
  return { text, error };
}

/**
 * Returns the step for --backup, whose result is a text for the user. By default, a restored server
 * backs up to `source`, with the credentials that have just worked. A repetition without the flag
 * completes the choice of the first run, and then changes nothing.
 */
export async function planBackups(run: CommandRun, flag?: string, source?: settings.Destination) {
  const record = source && (await readRestoreRecord(host));
  const choice = flag ?? record?.pendingBackup;
  if (choice === undefined) return undefined;
  const noteApplied = async () => {
    const latest = await readRestoreRecord(host);
    if (latest?.pendingBackup)
      await writeRestoreRecord(host, { ...latest, pendingBackup: undefined });
  };
  if (choice === "off") {
    const apply = async (client: Client) => {
      await settings.disableBackups(new ClientStore(client), source);
      await noteApplied();
      return "";
    };
    return { text: "Turn off the backups of every server, and keep those that exist", apply };
  }
  const destination = choice === source?.location ? source : await readDestination(run, choice);
  const warning = settings.checkDirectory(destination, files.agentFolder);
  if (warning) run.cli.note(`Warning: ${warning}`);
  const apply = async (client: Client) => {
    const key = await settings.enableBackups(new ClientStore(client), destination, files.cache);
    await noteApplied();
    // After a restore, the user may still want to choose another backup, or to turn them off.
    if (!source) await host.run("systemctl", "start", "--no-block", "portal-data-backup");
    return `\nKeep the key of the backups away from this server. Without it, nothing can be restored:\n  ${key}\n`;
  };
  return { text: `Back up every server to ${destination.location} every hour`, apply };
}

async function readDestination(run: CommandRun, location: string) {
  await checkBackupPrograms();
  return settings.destinationOf(location, run.cli.io.env, (name) => requireSecret(run, name));
}

async function requireSecret({ cli: { io } }: CommandRun, name: string, prompt = name) {
  const value = io.env[name] || (io.stdin.isTTY ? await askSecret(io, `${prompt}: `) : "");
  if (value.trim()) return value.trim();
  throw new UsageError(`${name} is not set`, "set it after sudo, or run the command on a terminal");
}
