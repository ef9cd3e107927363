// Finds and damages the files in a member's data directory. Files are changed in place, as a faulty
// disk would change them. A "spot" is `{ path, offset }`.
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";

const sectorBytes = 512;

/** For each kind of file, a function that chooses a random spot that is in use. */
export const spotIn = {
  table(dataDir, random) {
    // The largest SSTable is the least likely to be compacted away before it is read.
    const [{ path, bytes, rootOffset, rootBytes, rows }] = sstablesOf(dataDir);
    const filterBytes = 3 * rows + 128;
    const distance = random.between(1, Math.max(rootBytes, bytes - filterBytes));
    return { path, rootOffset, offset: rootOffset + rootBytes - distance };
  },
  manifest(dataDir, random) {
    const path = join(dataDir, "member/db");
    return { path, offset: random.between(0, statSync(path).size - 1) };
  },
  wal(dataDir, random) {
    const { path, offset: end } = endOfWal(dataDir);
    // Half of the spots are in the last entries, which the database does not hold yet.
    const start = random.chance(0.5) ? 0 : Math.max(0, end - 4_000);
    return { path, offset: random.between(start, end - 1) };
  },
};

/** Returns the manifest's SSTables with their paths, largest first. */
export function sstablesOf(dataDir) {
  const manifest = readFileSync(join(dataDir, "member/db"));
  const { id, tables } = JSON.parse(manifest.subarray(manifest.indexOf("\n") + 5, -4));
  return Object.values(tables)
    .flatMap((runs) => runs.flatMap(({ segments }) => segments))
    .map((sstable) => ({ ...sstable, path: join(dataDir, `member/tables/${id}`, sstable.file) }))
    .sort((a, b) => b.bytes - a.bytes);
}

/** Maps each text in the SSTables that matches the global `pattern` to its first spot. */
export function spotsOfValues(dataDir, pattern) {
  const spots = new Map();
  for (const { path, bytes, rootOffset, rootBytes } of sstablesOf(dataDir)) {
    const start = Math.max(0, rootOffset + rootBytes - bytes);
    const text = readFileSync(path).toString("latin1", start, rootOffset + rootBytes);
    for (const { 0: value, index } of text.matchAll(pattern))
      if (!spots.has(value)) spots.set(value, { path, rootOffset, offset: start + index });
  }
  return spots;
}

/** Returns the spot in the last WAL segment at which its preallocated zeros begin. */
export function endOfWal(dataDir) {
  const folder = join(dataDir, "member/wal");
  const names = readdirSync(folder).filter((name) => name.endsWith(".wal"));
  const path = join(folder, names.sort().at(-1));
  const bytes = readFileSync(path);
  const zeros = Buffer.alloc(65_536);
  let offset = bytes.length;
  while (offset >= zeros.length && zeros.equals(bytes.subarray(offset - zeros.length, offset)))
    offset -= zeros.length;
  while (bytes[offset - 1] === 0) offset -= 1;
  return { path, offset };
}

export function flipBit(spot, bit = 0) {
  rewrite(spot, 1, (bytes) => bytes.fill(bytes[0] ^ (1 << bit)));
}

/** Zeroes the WAL's last sectors, so that it looks as if they had never been written. */
export function zeroWalTail(dataDir, sectors) {
  const { path, offset: end } = endOfWal(dataDir);
  const offset = Math.max(0, Math.ceil(end / sectorBytes) - sectors) * sectorBytes;
  rewrite({ path, offset }, end - offset, (bytes) => bytes.fill(0));
}

function rewrite({ path, offset }, length, change) {
  const file = openSync(path, "rs+");
  try {
    const bytes = Buffer.alloc(length);
    readSync(file, bytes, 0, length, offset);
    writeSync(file, change(bytes), 0, length, offset);
  } finally {
    closeSync(file);
  }
}
