// Keeps names that differ only in letter case apart on file systems that ignore case, as those of
// macOS and Windows do by default. There, a name with capitals gets a tag that depends on its exact
// spelling, such as "Web+3f2a9c01d4". Other file systems keep plain names, which earlier releases
// expect. The names must be ASCII, without "+".

import { createHash, randomBytes } from "node:crypto";
import { join } from "node:path";
import type { Disk } from "./disk.ts";

/** Returns whether the file system of an existing directory ignores case. */
export async function ignoresCase(disk: Disk, folder: string): Promise<boolean> {
  // An existing entry gives the answer without a write, which a read-only disk would refuse.
  const names = await disk.list(folder);
  const name = names.find((one) => /[a-z]/i.test(one) && !one.startsWith(".case-"));
  if (name !== undefined) {
    const other = name.replace(/[a-z]/i, (one) => String.fromCharCode(one.charCodeAt(0) ^ 32));
    return !names.includes(other) && (await disk.exists(join(folder, other)));
  }
  const probe = `.case-${randomBytes(6).toString("hex")}`;
  await disk.makeFolder(join(folder, probe));
  return disk
    .exists(join(folder, probe.toUpperCase()))
    .finally(() => disk.remove(join(folder, probe)));
}

export function withCaseTag(name: string): string {
  // The digits of a percent escape are always capitals, so they cannot collide.
  if (!/[A-Z]/.test(name.replaceAll(/%../g, ""))) return name;
  return `${name}+${createHash("sha256").update(name).digest("hex").slice(0, 10)}`;
}

export function withoutCaseTag(name: string): string {
  return name.replace(/\+[0-9a-f]{0,10}$/, "");
}

/** Gives each entry of a directory the name that `nameOf` returns, unless that name is taken. */
export async function renameEntries(
  disk: Disk,
  folder: string,
  nameOf: (name: string) => string,
): Promise<void> {
  const names = new Set(await disk.list(folder));
  for (const name of names) {
    if (names.has(nameOf(name))) continue;
    await disk.rename(join(folder, name), join(folder, nameOf(name))).catch((error) => {
      // Another process has renamed the entry.
      if (error.code !== "ENOENT") throw error;
    });
  }
}
