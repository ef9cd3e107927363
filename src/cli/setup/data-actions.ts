// Implements `portal data`. Its commands run as root on a server that `portal setup` has prepared.

import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { OperationError } from "../../base/operation-error.ts";
import { runProgram } from "../../io/process/run-program.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { fetchSnapshot } from "../../operations/backup/fetch-snapshot.ts";
import {
  backUpServer,
  backUpWithoutStore,
  type Server,
} from "../../operations/server-backup/back-up-server.ts";
import {
  destinationKey,
  loadOrRecall,
  readSettings,
} from "../../operations/server-backup/backup-settings.ts";
import { isDumpSnapshot } from "../../operations/server-backup/dumps-catalog.ts";
import {
  homesIn,
  isDamaged,
  Repository,
  type Snapshot,
  timeOf,
  workersIn,
} from "../../operations/server-backup/repository.ts";
import { listSettingsPaths } from "../../operations/server-backup/restore-server.ts";
import { serverFiles } from "../../operations/server-backup/server-files.ts";
import { settingsPath } from "../../operations/setup/layout.ts";
import { SettingsFile } from "../../operations/setup/settings-file.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { rejectArguments } from "../app/find-app.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { age } from "../worker/describe.ts";
import { onlyName, withOperator } from "../worker/scheduler-run.ts";
import { dumpListing } from "./dump-listing.ts";
import { awaitLock } from "./this-machine.ts";

const files = serverFiles();
const backupsOff = () =>
  new OperationError("Backups are off", "run `sudo portal setup --backup LOCATION`");

export async function backUp(
  run: CommandRun,
  words: string[],
  flags: { ifEnabled?: boolean; loaded?: string; resume?: string; forgetDamaged?: boolean },
) {
  rejectArguments(words, "`portal setup --backup LOCATION` chooses where backups go");
  const machine = await readServer();
  await lockServer(run);
  const { settings, storeError } = await loadOrRecall(host, () => loadSettings(run));
  if (!settings || settings.isOff) {
    if (flags.ifEnabled) return;
    throw backupsOff();
  }
  const server = { ...machine, cluster: settings.cluster };
  const common = {
    repository: new Repository({ ...settings, server }),
    settingsPaths: await listSettingsPaths(),
    warn: (text: string) => run.cli.note(`Warning: ${text}`),
  };
  if (storeError) {
    await backUpWithoutStore(server, common);
    run.cli.note(`Saved the files of ${server.agent}, but no new dumps and not the store.`);
    throw storeError;
  }
  const options = { archive: true, timeoutMs: 0 };
  const saveStore = (path: string) =>
    run.withClient((client) => fetchSnapshot(client, path, options, () => {}));
  const exec = ["portal", "worker", "exec", "--remote", "--wait-timeout=1h"];
  await withOperator(run, async ({ store }) =>
    backUpServer(server, {
      ...{ ...common, store, loaded: flags.resume ?? flags.loaded, isHourly: flags.ifEnabled },
      forgetsDamaged: flags.forgetDamaged,
      saveStore: (await host.read(settingsPath("member"))) ? saveStore : undefined,
      runInWorker: (worker, command) => runProgram([...exec, worker, "--", ...command]),
    }),
  );
  await run.printText(`Backed up ${server.agent}.`);
}

export async function list(run: CommandRun, words: string[]): Promise<void> {
  const app = words.length > 0 ? onlyName(words, "app", "portal data list shop") : undefined;
  await readServer();
  const all = await new Repository(await requireSettings(run)).list();
  const { dumps, dumpRows } = dumpListing(all, app);
  const backups = all
    .filter((it) => !isDumpSnapshot(it))
    .map((it) => ({
      id: it.short_id,
      time: timeOf(it),
      server: it.hostname,
      ...workersIn(it),
      ...(homesIn(it).length > 0 && { homes: homesIn(it) }),
      ...(isDamaged(it) && { isDamaged: true }),
    }))
    .filter(({ data, homes = [] }) => app === undefined || [...data, ...homes].includes(app));
  if (run.isJson) return run.printJson({ backups, dumps });
  if (backups.length + dumps.length === 0)
    return run.cli.note(`There is no backup${app ? ` of ${app}` : ""}.`);
  const rows = backups.map(({ id, time, server, data, homes = [], partial }) => {
    const mark = (name: string) => (partial.includes(name) ? `${name} (incomplete)` : name);
    const names = [...data.map(mark), ...homes.map((name) => `home of ${mark(name)}`)];
    return [id, time, server, names.join(", ")];
  });
  const damaged = new Set(all.filter(isDamaged).map((it) => it.short_id));
  const marked = [...rows, ...dumpRows].map(([id = "", ...rest]) => [
    damaged.has(id) ? `${id} (damaged)` : id,
    ...rest,
  ]);
  await run.cli.print(plainTable(["ID", "TIME", "SERVER", "DATA"], marked, run.screen));
}

/** Returns a phrase for the backup, and warns of the apps whose data in it is doubtful. */
export function describe({ cli }: CommandRun, snapshot: Snapshot): string {
  for (const worker of workersIn(snapshot).partial)
    cli.note(
      `Warning: a dump or database of ${worker} is incomplete. --to chooses an earlier backup.`,
    );
  const ago = age(Date.parse(snapshot.time), Date.now());
  return `the backup of ${snapshot.hostname} from ${timeOf(snapshot)} (${ago} ago)`;
}

export async function readServer(): Promise<Omit<Server, "cluster">> {
  const settings = await SettingsFile.open(host, settingsPath("agent"), {}).catch(() => undefined);
  const agent = settings?.getFlag("name");
  const identity = agent && parseJsonObject(await host.read(files.identity))?.identity;
  if (agent && typeof identity === "string") return { agent, identity, files };
  throw new OperationError(
    "Run this command with sudo, on a server that `portal setup` has prepared",
  );
}

export function lockServer(run: CommandRun): Promise<void> {
  return awaitLock("/run/portal-data.lock", "A backup or restore", 60, (text) =>
    run.cli.note(text),
  );
}

function loadSettings(run: CommandRun) {
  return run.withClient(async (client) => {
    const settings = await readSettings(new ClientStore(client));
    const cluster = (await client.kv.count(destinationKey)).header.clusterId.toString(16);
    return settings && { ...settings, cluster, cacheFolder: files.cache };
  });
}

export async function requireSettings(run: CommandRun) {
  return (await loadSettings(run)) ?? Promise.reject(backupsOff());
}
