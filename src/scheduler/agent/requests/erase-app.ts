// Erases the files of a destroyed app on one agent. Logs and the home directory are tied to an app
// only by its name, so a later app of that name could otherwise read them.

import { dirname, join } from "node:path";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import { systemTreeDisk as disk } from "../../../io/disk/tree-disk.ts";
import { type AppUsers, appUserName } from "../../../io/process/app-users.ts";
import { delay } from "../../../io/time/delay.ts";
import { removeRescueGroup } from "../../shared/kept-data/rescue-folders.ts";
import type { EraseRequest } from "../../shared/model/agent-requests.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { LogTails } from "../assignment/log-tails.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import { instancesFolderName } from "../directory/orphan-reaper.ts";
import type { Releases } from "../releases/releases.ts";
import type { RequestLogs } from "../request-log/request-logs.ts";

export type EraseApp = (request: EraseRequest) => Promise<void>;

interface EraseDependencies extends StoreDependencies {
  readonly folder: AgentDirectory;
  readonly releases: Pick<Releases, "prune">;
  readonly appUsers: Pick<AppUsers, "forget"> | undefined;
  readonly requestLogs: Pick<RequestLogs, "erase">;
  readonly tails: Pick<LogTails, "forget" | "flush">;
}

const maxAttempts = 10;
const retryMs = 500;

/** Rejects if the app has workers again, or if its files stay in use. It can be repeated. */
export async function eraseApp(
  { app, deletesData }: EraseRequest,
  { store, clock, folder, releases, appUsers, requestLogs, tails }: EraseDependencies,
): Promise<void> {
  const isOwn = (worker: string) => appOf(worker) === app;
  const ownFolders = async (kind: string) =>
    (await disk.list(join(folder.path, kind)))
      .filter((name) => isOwn(withoutCaseTag(name).replace(/@.*/, "")))
      .map((name) => join(folder.path, kind, name));

  // An instance releases its directories shortly after its records have left the store.
  for (let attempt = 1; ; attempt++) {
    const { entries } = await store.read([prefixes.workers + app]);
    if (entries.some(({ key }) => isOwn(key.slice(prefixes.workers.length))))
      throw new Error("the app has been deployed again");
    await releases.prune();
    for (const slot of await folder.erase(isOwn)) tails.forget(slot);
    const parents = [...(await ownFolders("releases")), ...(await ownFolders(instancesFolderName))];
    if ((await Promise.all(parents.map((it) => disk.list(it)))).flat().length === 0) break;
    if (attempt === maxAttempts) throw new Error("a process or console still uses them");
    await delay(clock, retryMs);
  }
  await tails.flush();
  await requestLogs.erase(isOwn);

  // The home may hold data, so it expires with the rescued files, which no app can reach.
  const user = appUserName(app);
  const home = join(folder.path, "homes", user);
  if (await disk.exists(home)) {
    const time = String(Math.floor(clock.wallNow()));
    const saved = join(folder.path, "rescued", withCaseTag(`${app}@home`), time);
    await disk.makeFolder(dirname(saved));
    await disk.makePrivate(dirname(saved));
    await disk.rename(home, saved);
  }
  appUsers?.forget(user);
  if (deletesData)
    for (const path of await ownFolders("rescued")) await removeRescueGroup(disk, path);
}
