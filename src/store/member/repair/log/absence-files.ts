// Stores a leader's record of absent voters (raft/doubt/absences.ts) as one empty file for each,
// beside the WAL. Damage cannot change a file's name, and a missing file only makes a member in doubt
// wait longer. Removing one needs no disk space.

import { join } from "node:path";
import type { Disk } from "../../../../io/disk/disk.ts";
import type { Absences } from "../../../raft/doubt/absences.ts";

const pattern = /^absent-([0-9a-f]+)-term-(\d+)-after-(\d+)$/;

export async function readAbsences(
  disk: Disk,
  folder: string,
  isCurrent: boolean,
): Promise<Absences> {
  const all = (await disk.list(folder)).flatMap((name) => {
    const [, id, term, match] = pattern.exec(name) ?? [];
    return id ? { id: BigInt(`0x${id}`), term: Number(term), match: Number(match) } : [];
  });
  // A crash during an update can leave older files too. Of two for one voter, the later one holds.
  const term = Math.max(0, ...all.map((one) => one.term));
  const latest = all.filter((one) => one.term === term).sort((a, b) => a.match - b.match);
  return { term, matches: new Map(latest.map(({ id, match }) => [id, match])), isCurrent };
}

/** Resolves once no other absence is on the disk. Rejects if that is not certain. */
export async function writeAbsences(
  disk: Disk,
  folder: string,
  { term, matches }: Absences,
): Promise<void> {
  const wanted = [...matches].map(
    ([id, at]) => `absent-${id.toString(16)}-term-${term}-after-${at}`,
  );
  const found = (await disk.list(folder)).filter((name) => pattern.test(name));
  for (const name of wanted.filter((one) => !found.includes(one))) {
    // A full disk must not keep another voter's return from being recorded.
    const file = await disk.open(join(folder, name), "create-exclusive").catch(() => {});
    await file?.close();
  }
  for (const name of found) if (!wanted.includes(name)) await disk.remove(join(folder, name));
  await disk.syncFolder(folder);
}
