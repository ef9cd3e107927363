// Remembers what `portal setup --restore` has done, so that a repeated command ignores no flag.
//
// A marker records the progress. While it says "started", the machine holds nothing but parts of a
// backup, so a repeated command may begin again, and a plain `portal setup` must not start it. Once
// it says "done", the apps may have written new data, and a repeated command restores nothing.

import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Host } from "../../io/process/system-host.ts";
import { settingsPath } from "../setup/layout.ts";
import { SettingsFile } from "../setup/settings-file.ts";

export interface RestoreRecord {
  readonly location: string;
  /** The id of the backup, and the value of --to that chose it. */
  readonly id: string;
  readonly to?: string | undefined;
  /** The workers whose data the restore may have placed. */
  readonly workers: readonly string[];
  /** Their kept paths. They are removed once the store's records have been reset. */
  readonly pendingPaths?: Record<string, string[]> | undefined;
  /** The value of --backup, or else the location. It is removed once it has been applied. */
  readonly pendingBackup?: string | undefined;
  /** The host in the deploy tokens from before the restore. */
  readonly publicHost?: string | undefined;
  /** Sentences that each run of the command prints at its end. */
  readonly notes: readonly string[];
}

const markerPath = "/etc/portal-restore";
/** A server that release 0.4.0 has restored has only the marker. */
const recordPath = "/etc/portal-restore.json";

/** A server whose settings have been deleted since, as by its removal, counts as empty again. */
export async function readRestoreState(host: Host) {
  const state = (await host.read(markerPath)) as "started" | "done" | undefined;
  return state === "started" || (await host.read(settingsPath("agent"))) ? state : undefined;
}

export function writeRestoreState(host: Host, state: "started" | "done" | undefined) {
  return state ? host.write(markerPath, state) : host.remove(markerPath);
}

export async function readRestoreRecord(host: Host): Promise<RestoreRecord | undefined> {
  return parseJsonObject(await host.read(recordPath)) as RestoreRecord | undefined;
}

export function writeRestoreRecord(host: Host, record: RestoreRecord): Promise<void> {
  return host.write(recordPath, JSON.stringify(record));
}

/** Rejects if the flags ask for another backup than the one that this server was restored from. */
export async function requireSameRestore(
  host: Host,
  flags: { readonly location: string; readonly name?: string; readonly to?: string },
): Promise<void> {
  const { location, name, to } = flags;
  const record = await readRestoreRecord(host);
  const agent = (await SettingsFile.open(host, settingsPath("agent"), {})).getFlag("name");
  const refusal = (flag: string, remedy: string) => {
    const origin = record ? ` from the backup ${record.id} of ${agent} in ${record.location}` : "";
    return new OperationError(
      `Cannot apply ${flag}: this server has been restored already${origin}, and its apps may have newer data`,
      `${remedy}. To restore a whole server from another backup, use an empty machine`,
    );
  };
  if (record && location !== record.location)
    throw refusal(
      `--restore ${location}`,
      `repeat the command with ${record.location}. --backup chooses where new backups go`,
    );
  if (name !== undefined && name !== agent)
    throw refusal(
      `--name ${name}`,
      "`sudo portal data restore APP` brings another server's app here",
    );
  if (to !== undefined && to !== record?.to && to !== record?.id)
    throw refusal(
      `--to ${to}`,
      `\`sudo portal data restore APP --to ${to}\` restores one app's data`,
    );
}
