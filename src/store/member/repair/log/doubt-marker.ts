// Keeps a doubt across restarts, as an empty file beside the WAL. The facts are in the file's name,
// where further damage to the contents of files cannot reach them. A second file, with the same name
// and a suffix, names the doubt's harmless cause. Release 0.3.0 ignores it, and waits without limit.

import { join } from "node:path";
import type { Disk } from "../../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../../io/disk/durable-folder.ts";
import type { LogDoubt } from "../../../raft/doubt/doubt.ts";
import { isBefore } from "../../../raft/raft-log.ts";

export type DoubtFacts = Pick<
  LogDoubt,
  "term" | "held" | "isEndKnown" | "commit" | "commitTerm" | "cause"
>;

const pattern = /^doubt-term-(\d+|unknown)-commit-(\d+)-(\d+)-(end|held)-(\d+)-(\d+)$/;
const causes = ["move", "powerCut"] as const;

/** Adds a doubt to those that the directory already records. */
export async function addDoubt(disk: Disk, folder: string, doubt: DoubtFacts): Promise<void> {
  const { term = "unknown", commit, commitTerm = 0, isEndKnown, held, cause } = doubt;
  const end = `${isEndKnown ? "end" : "held"}-${held.index}-${held.term}`;
  const path = join(folder, `doubt-term-${term}-commit-${commit}-${commitTerm}-${end}`);
  await makeDurableFolder(disk, folder);
  // The same facts can recur with other evidence, and the worse evidence must prevail.
  if (!cause) for (const other of causes) await disk.remove(`${path}.${other}`);
  else if (!(await disk.exists(path))) await create(disk, folder, `${path}.${cause}`);
  await create(disk, folder, path);
}

async function create(disk: Disk, folder: string, path: string): Promise<void> {
  if (!(await disk.exists(path))) await (await disk.open(path, "create-exclusive")).close();
  await disk.syncFolder(folder);
}

/** Resolves to a doubt that covers all recorded ones, or to undefined if there is none. */
export async function readDoubt(disk: Disk, folder: string): Promise<DoubtFacts | undefined> {
  const names = await disk.list(folder);
  const matches = names.map((name) => pattern.exec(name)).filter((one) => one !== null);
  if (matches.length === 0) return undefined;
  const highest = (group: number) => Math.max(...matches.map((match) => Number(match[group])));
  const found = matches.map(([name]) => causes.find((one) => names.includes(`${name}.${one}`)));
  return {
    // Assuming a move needs more evidence than assuming a power cut.
    cause: found.includes(undefined) ? undefined : causes.find((one) => found.includes(one)),
    term: matches.some((match) => match[1] === "unknown") ? undefined : highest(1),
    commit: highest(2),
    commitTerm: highest(3),
    isEndKnown: matches.every((match) => match[4] === "end"),
    held: matches
      .map((match) => ({ index: Number(match[5]), term: Number(match[6]) }))
      .reduce((a, b) => (isBefore(a, b) ? b : a)),
  };
}

export async function removeDoubt(disk: Disk, folder: string): Promise<void> {
  const names = (await disk.list(folder)).filter((name) => name.startsWith("doubt-term-"));
  for (const name of names) await disk.remove(join(folder, name));
  if (names.length > 0) await disk.syncFolder(folder);
}
