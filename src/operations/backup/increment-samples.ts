// Samples an increment's latest changes. They tell apart two servers that have the same cluster ID,
// as all servers with the default name and peer URL do.

import type { Disk } from "../../io/disk/disk.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { maxSamples, type Sample } from "./full-backup.ts";
import { readIncrement } from "./increment-reader.ts";

/** Returns the last puts whose keys still exist at the end of the increment. */
export async function lastIncrementChanges(disk: Disk, path: string): Promise<Sample[]> {
  const samples = new Map<string, Sample>();
  const view = new KeyValueView();
  await readIncrement(disk, path, ({ at, bytes, valueStart, valueEnd }) => {
    const kv = view.read(bytes, valueStart, valueEnd);
    const name = bytes.latin1Slice(kv.keyStart, kv.keyEnd);
    samples.delete(name);
    if (at.isTombstone) return;
    const value = Buffer.from(bytes.subarray(kv.valueStart, kv.valueEnd));
    samples.set(name, { revision: at.main, key: Buffer.from(name, "latin1"), value });
    const [oldest = ""] = samples.keys();
    if (samples.size > maxSamples) samples.delete(oldest);
  });
  return [...samples.values()];
}
