// Lets all starts of one embedded member in a process share one server. A development server
// evaluates an edited module again without closing what the old module opened, and a bundler may
// put a copy of this package into several bundles of one process.
//
// The table of servers therefore hangs on `process`, where every copy of the package finds it. Copies
// may be of different versions, so `Entry` and `Holder` may gain optional fields but must not
// otherwise change, and no copy may test another's objects with `instanceof`.
//
// Invariant: an entry stays in the table until its server has released the data directory. A start
// that finds a closing or failed server waits for that, and then opens the directory again.

import { resolve } from "node:path";
import { realPath } from "../../io/disk/real-path.ts";
import type { RunningServer } from "./start-server.ts";

/** One start's share of a server. Closing the last share closes the server. Close it only once. */
export interface ServerShare extends RunningServer {
  /** True if an earlier start opened the server. */
  readonly isReused: boolean;
}

export interface Holder {
  /** The flags that this start asked for. */
  readonly texts: ReadonlyMap<string, string>;
  /** Called if so many later starts are open that this one was probably replaced by a reload. */
  onSuperseded(): void;
}

interface Entry {
  readonly folder: string;
  readonly texts: Holder["texts"];
  readonly server: Promise<RunningServer>;
  /** The open shares after the first, oldest first, without those that were superseded. */
  readonly recent: Set<Holder>;
  shares: number;
  hasWarned?: boolean;
  closing?: Promise<void>;
}

/**
 * A reload cannot be told from a second module that is still in use, so old shares stay usable. Only
 * this many keep their watches, besides the first, which often belongs to code that is never reloaded.
 */
const maxRecentHolders = 32;
const tableKey = Symbol.for("portal-kv.embedded-servers");

/** Returns a share of the server that runs in `dataDir`, and calls `start` if there is none. */
export async function shareServer(
  dataDir: string,
  holder: Holder,
  start: () => Promise<RunningServer>,
): Promise<ServerShare> {
  const host = process as { [tableKey]?: Set<Entry> };
  host[tableKey] ??= new Set();
  const table = host[tableKey];
  const { texts } = holder;
  const folder = resolve(dataDir);
  // A start under another name asks for another member, which the directory's lock refuses.
  const found = [...table].find(
    (one) =>
      realPath(one.folder) === realPath(folder) && one.texts.get("name") === texts.get("name"),
  );
  const entry = found ?? { folder, texts, server: start(), recent: new Set(), shares: 0 };
  table.add(entry);
  const close = () =>
    (entry.closing ??= entry.server.then((one) => one.close()).finally(() => table.delete(entry)));
  // The count comes before any wait, so that an earlier share cannot close the server meanwhile.
  entry.shares++;
  let server: RunningServer;
  try {
    await entry.closing;
    server = await entry.server;
    if (found) await Promise.race([server.failure, undefined]);
  } catch (error) {
    await close().catch(() => {});
    if (!found) throw error;
    return shareServer(dataDir, holder, start);
  }
  if (entry.closing) return shareServer(dataDir, holder, start);
  if (found) addHolder(entry, holder);
  const release = async () => {
    entry.recent.delete(holder);
    if (--entry.shares === 0) await close();
  };
  return { ...server, isReused: found !== undefined, close: release };
}

function addHolder(entry: Entry, holder: Holder): void {
  const { folder, texts, recent } = entry;
  const changed = [...new Set([...texts.keys(), ...holder.texts.keys()])].filter(
    (flag) => flag !== "data-dir" && texts.get(flag) !== holder.texts.get(flag),
  );
  if (changed.length > 0)
    process.emitWarning(
      `Portal.start: ${folder} is already open in this process, and keeps its earlier settings for ${changed.join(", ")}. Restart the process to change them.`,
    );
  const [oldest] = recent.add(holder);
  if (!oldest || recent.size <= maxRecentHolders) return;
  recent.delete(oldest);
  oldest.onSuperseded();
  if (!entry.hasWarned)
    process.emitWarning(
      `Portal.start: ${folder} was started more than ${maxRecentHolders} times without close(), so the watches and live copies of older starts have stopped. Start it once and share the result, or close the previous start when the module is reloaded.`,
    );
  entry.hasWarned = true;
}
