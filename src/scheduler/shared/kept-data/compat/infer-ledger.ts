// Agents up to release 0.4.0 wrote no ledger of links, and reported every name in kept/WORKER/ as a
// kept path, including lost+found and an owner's archives. This file infers what they really kept
// from the release that served last, into which they linked every path.

import { basename, dirname, join } from "node:path";
import { parseJsonObject } from "../../../../base/encoding/try-parse-json.ts";
import { readTextFile } from "../../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../../io/disk/tree-disk.ts";
import type { DataRecord } from "../../model/kept-data.ts";
import { entryName, isReservedName, keptFolder, pathOfEntry } from "../kept-layout.ts";
import type { LinkLedger } from "../link-ledger.ts";

interface InferOptions {
  readonly dataFolder: string;
  readonly worker: string;
  readonly record: DataRecord | undefined;
  /** The worker's `keep` setting, if it is known. */
  readonly keep: readonly string[] | undefined;
}

export async function inferLedger(disk: TreeDisk, options: InferOptions): Promise<LinkLedger> {
  const { dataFolder, worker, record, keep } = options;
  const folder = keptFolder(dataFolder, worker);
  const key = parseJsonObject(await readTextFile(disk, join(dataFolder, "serving.json")))?.[worker];
  const serving = typeof key === "string" && (await disk.exists(join(dataFolder, key))) && key;
  const listed = record?.paths;
  const [paths, linked]: [string[], string[]] = [[], []];
  for (const path of listed ?? (await disk.list(folder).catch(() => [])).map(pathOfEntry)) {
    const entry = join(folder, entryName(path, false));
    const stats = await disk.statEntry(entry).catch(() => undefined);
    if (isReservedName(basename(entry)) || stats?.isFile()) continue;
    const own = serving && (await disk.statEntry(join(dataFolder, serving, path)).catch(() => {}));
    const isUsed = serving ? own && (listed || !own.isDirectory()) : listed || !keep;
    if (!isUsed && !(listed && keep?.includes(path))) continue;
    paths.push(path);
    if (!own) continue;
    // Those agents took a file for the program's own if it was newer than the release and the data.
    const mark = join(
      dataFolder,
      "installed",
      `${basename(dirname(serving))}@${basename(serving)}`,
    );
    const kept = stats ?? (await disk.statEntry(join(`${entry}+`, basename(path))).catch(() => {}));
    const since = Math.max((await disk.modifiedAt?.(mark)) ?? 0, kept?.ctimeMs ?? 0);
    if (own.isSymbolicLink() || own.ctimeMs > since) linked.push(path);
  }
  return { paths, releases: serving && linked.length ? { [serving]: linked } : {}, replacing: [] };
}
