// Draws damage to the files of a data directory. Damage is a value, so that the oracle can judge its
// effect on a copy of the files before it reaches the disk.

import type { Random } from "../../src/base/random.ts";
import type { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { sectorBytes } from "../../src/store/wal/format.ts";
import {
  type Files,
  lazyRowSpans,
  manifestPath,
  memberFolder,
  segmentPaths,
  tablePaths,
  usedBytesOf,
  votePath,
  walFolder,
} from "./read-holdings.ts";

/**
 * `tail` is the last few records of the WAL, which the database does not cover yet. `rows` is a block of
 * keys or values, with which a member can start.
 */
export type DamageTarget =
  | "tail"
  | "segment"
  | "vote"
  | "table"
  | "rows"
  | "manifest"
  | "directory";

/** `putBack` restores an old copy as a new file. `revert` also restores the creation time. */
export type DamageMethod = "flip" | "zero" | "truncate" | "delete" | "putBack" | "revert";

export interface FileDamage {
  readonly target: DamageTarget;
  readonly method: DamageMethod;
  /** A file or a directory. */
  readonly path: string;
  /** The offset of an edit, which changes the file in place. */
  readonly offset?: number;
  readonly edit?: (bytes: Buffer) => Buffer;
  /** Without an edit, everything at `path` is removed and replaced by its state in this backup. */
  readonly backup?: Backup;
}

export type Backup = ReadonlyMap<string, { readonly bytes: Buffer; readonly createdAt: number }>;

const fileMethods = ["flip", "flip", "flip", "zero", "zero", "truncate", "truncate"] as const;
const wholeMethods = ["delete", "putBack", "revert"] as const;

/** Returns undefined if the disk has nothing to damage in the drawn way. */
export function drawDamage(
  random: Random,
  target: DamageTarget,
  files: Files,
  backup: Backup | undefined,
): FileDamage | undefined {
  if (target === "rows") return drawRowDamage(random, files);
  const paths = pathsOf(target, files).filter((path) => target === "directory" || files.has(path));
  if (paths.length === 0) return undefined;
  const path = random.pick(paths);
  const method = random.pick([...wholeMethods, ...(target === "directory" ? [] : fileMethods)]);
  if (method === "delete") return { target, method, path };
  if (method === "putBack" || method === "revert") {
    const isSaved = backup?.has(target === "directory" ? votePath : path);
    // A table never changes, so its old state is no damage.
    return backup && isSaved && target !== "table" ? { target, method, path, backup } : undefined;
  }
  const usedBytes = usedBytesOf(files.get(path) as Buffer);
  if (usedBytes === 0) return undefined;
  const span = target === "tail" ? Math.min(usedBytes, random.pick([100, 500, 2000])) : usedBytes;
  const at = usedBytes - 1 - random.below(span);
  const unit = { flip: 1, zero: sectorBytes, truncate: random.pick([1, 8, 8, sectorBytes]) }[
    method
  ];
  const offset = at - (at % unit);
  const mask = 1 << random.below(8);
  const zeroedEnd = offset + sectorBytes * random.pick([1, 1, 2, 1000]);
  const edit = (bytes: Buffer): Buffer => {
    const copy = Buffer.from(bytes);
    if (method === "truncate") return copy.subarray(0, offset);
    if (method === "zero") copy.subarray(offset, zeroedEnd).fill(0);
    else if (offset < copy.length) copy[offset] = (copy[offset] as number) ^ mask;
    return copy;
  };
  return { target, method, path, offset, edit };
}

function drawRowDamage(random: Random, files: Files): FileDamage | undefined {
  // A large SSTable is listed several times, so that the cold values are hit too.
  const spans = lazyRowSpans(files).flatMap((one) =>
    Array.from({ length: Math.ceil((one.end - one.start) / 1000) }, () => one),
  );
  if (spans.length === 0) return undefined;
  const { path, start, end } = random.pick(spans);
  const offset = random.between(start, end - 1);
  const edit = (bytes: Buffer): Buffer =>
    Buffer.from(bytes).fill(
      (bytes[offset] ?? 0) ^ 16,
      Math.min(offset, bytes.length),
      Math.min(offset + 1, bytes.length),
    );
  return { target: "rows", method: "flip", path, offset, edit };
}

/** Returns the files as they would be after the damage. */
export function withDamage(files: Files, { path, edit, backup }: FileDamage): Files {
  const result = new Map([...files].filter(([name]) => !isAt(name, path)));
  const bytes = files.get(path);
  if (edit && bytes) result.set(path, edit(bytes));
  for (const [name, old] of backup ?? []) if (isAt(name, path)) result.set(name, old.bytes);
  return result;
}

export function applyDamage(disk: MemoryDisk, { method, path, edit, backup }: FileDamage): void {
  if (edit) disk.edit(path, edit);
  else disk.erase(path);
  for (const [name, { bytes, createdAt }] of backup ?? []) {
    if (isAt(name, path)) disk.putBack(name, bytes, method === "revert" ? createdAt : undefined);
  }
}

export function takeBackup(disk: MemoryDisk): Backup {
  return new Map(
    disk.files("visible").map((file) => [file.path, { ...file, bytes: Buffer.from(file.bytes) }]),
  );
}

export function filesOn(disk: MemoryDisk, view: "visible" | "durable"): Files {
  return new Map(disk.files(view).map(({ path, bytes }) => [path, bytes]));
}

/** Returns true if `name` is `path` or lies below it. */
export function isAt(name: string, path: string): boolean {
  return `${name}/`.startsWith(`${path}/`);
}

function pathsOf(target: Exclude<DamageTarget, "rows">, files: Files): string[] {
  switch (target) {
    case "tail":
      return segmentPaths(files).slice(-1);
    case "segment":
      return segmentPaths(files).slice(-3);
    case "vote":
      return [votePath];
    case "table":
      return tablePaths(files);
    case "manifest":
      return [manifestPath];
    case "directory":
      return [memberFolder, memberFolder, memberFolder, walFolder, `${memberFolder}/tables`];
  }
}
