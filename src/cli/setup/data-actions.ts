// Implements `portal data`. Its commands run as root on a server that `portal setup` has prepared.

import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { OperationError } from "../../base/operation-error.ts";
import { takeFlock } from "../../io/lock/flock.ts";
import { runProgram } from "../../io/process/run-program.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { fetchSnapshot } from "../../operations/backup/fetch-snapshot.ts";
import { backUpServer, type Server } from "../../operations/server-backup/back-up-server.ts";
import { openRepository } from "../../operations/server-backup/backup-settings.ts";
import { type Snapshot, timeOf, workersIn } from "../../operations/server-backup/repository.ts";
import { restoreData } from "../../operations/server-backup/restore-data.ts";
import { listSettingsPaths } from "../../operations/server-backup/restore-server.ts";
import { giveToApp, serverFiles } from "../../operations/server-backup/server-files.ts";
import { settingsPath } from "../../operations/setup/layout.ts";
import { SettingsFile } from "../../operations/setup/settings-file.ts";
import type { Store } from "../../scheduler/store/store.ts";
import { rejectArguments } from "../app/find-app.ts";
import { type CommandRun, confirm } from "../commands/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { age } from "../worker/describe.ts";
import { onlyName, withOperator } from "../worker/scheduler-run.ts";
import { setStopped } from "../worker/worker-actions.ts";

const files = serverFiles();

export async function backUp(run: CommandRun, words: string[], flags: { ifEnabled?: boolean }) {
  rejectArguments(words, "`portal setup --backup LOCATION` chooses where backups go");
  const server = await readServer();
  await withOperator(run, async ({ store }) => {
    if (flags.ifEnabled && !(await openRepository(store, files.cache))) return;
    await lockServer();
    const options = { archive: true, timeoutMs: 0 };
    const saveStore = (path: string) =>
      run.withClient((client) => fetchSnapshot(client, path, options, () => {}));
    const exec = ["portal", "worker", "exec", "--remote", "--shell", "--wait-timeout=1h"];
    await backUpServer(server, {
      store,
      repository: await requireRepository(store),
      settingsPaths: await listSettingsPaths(),
      saveStore: (await host.read(settingsPath("member"))) ? saveStore : undefined,
      runInWorker: (worker, line) => runProgram([...exec, worker, "--", line]),
      warn: (text) => run.cli.note(`Warning: ${text}`),
    });
    await run.printText(`Backed up ${server.agent}.`);
  });
}

export async function list(run: CommandRun, words: string[]): Promise<void> {
  const app = words.length > 0 ? onlyName(words, "app", "portal data list shop") : undefined;
  await readServer();
  const all = await withOperator(run, async ({ store }) => (await requireRepository(store)).list());
  const backups = all
    .map((it) => ({ id: it.short_id, time: timeOf(it), server: it.hostname, ...workersIn(it) }))
    .filter(({ data }) => app === undefined || data.includes(app));
  if (run.isJson) return run.printJson({ backups });
  if (backups.length === 0) return run.cli.note(`There is no backup${app ? ` of ${app}` : ""}.`);
  const rows = backups.map(({ id, time, server, data, partial }) => {
    const names = data.map((name) => (partial.includes(name) ? `${name} (incomplete)` : name));
    return [id, time, server, names.join(", ")];
  });
  await run.cli.print(plainTable(["ID", "TIME", "SERVER", "DATA"], rows, run.screen));
}

export async function restore(
  run: CommandRun,
  words: string[],
  flags: { to?: string; yes?: boolean },
) {
  const worker = onlyName(words, "app", "portal data restore shop");
  const server = await readServer();
  await lockServer();
  const announce = async (snapshot: Snapshot, lost: string | undefined) => {
    await run.printText(`${worker} will run on ${server.agent} with ${describe(run, snapshot)}.`);
    if (lost)
      run.cli.note(`Warning: if ${lost} is only cut off, it still runs ${worker}. Turn it off.`);
    if (!flags.yes) await confirm(run.cli);
  };
  await withOperator(run, async (author) =>
    restoreData(
      { ...server, worker, to: flags.to },
      {
        ...{ author, host, giveToApp, confirm: announce },
        repository: await requireRepository(author.store),
        setStopped: (names, isStopped) => setStopped(run, names, { wait: true }, isStopped),
      },
    ),
  );
  await run.printText(
    `Restored ${worker}. Any files that it had here stay in ${files.agentFolder}/rescued for 14 days.`,
  );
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

async function readServer(): Promise<Server> {
  const settings = await SettingsFile.open(host, settingsPath("agent"), {}).catch(() => undefined);
  const agent = settings?.getFlag("name");
  const identity = agent && parseJsonObject(await host.read(files.identity))?.identity;
  if (agent && typeof identity === "string") return { agent, identity, files };
  throw new OperationError(
    "Run this command with sudo, on a server that `portal setup` has prepared",
  );
}

/** The lock lasts until the process exits. */
async function lockServer(): Promise<void> {
  if ((await takeFlock("/run/portal-data.lock", "file")).isHeld !== false) return;
  const hint = "wait for it, or cancel a backup with `systemctl stop portal-data-backup.service`";
  throw new OperationError("A backup or restore is running on this server", hint);
}

async function requireRepository(store: Store) {
  const repository = await openRepository(store, files.cache);
  if (repository) return repository;
  throw new OperationError("Backups are off", "run `sudo portal setup --backup LOCATION`");
}
