// Lists one level of the flat key space as if "/" separated folders. Keys are read in order, and
// the scan skips to the end of a folder once it has found the folder's first key. A level therefore
// costs about two small reads per large folder, regardless of the number of keys.

import type { Client } from "../../client/index.ts";
import { keyAfter, prefixEnd } from "../../client/kv/key-range.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { LevelEntry, LevelView } from "../api.ts";
import { leaseText } from "./values.ts";

const slashByte = 0x2f;
const minBatch = 32;
const maxBatch = 512;

export interface LevelQuery {
  readonly prefix: Uint8Array;
  /** The key at which this page starts. For the first page, it is the prefix itself. */
  readonly from: Uint8Array;
  readonly limit: number;
}

export async function readLevel(client: Client, query: LevelQuery): Promise<LevelView> {
  const { prefix, limit } = query;
  const end = prefixEnd(prefix);
  const entries: LevelEntry[] = [];
  let cursor: Uint8Array = query.from;
  let [revision, count, batch] = [0, 0, minBatch];
  for (;;) {
    const page = await client.getAll(
      { from: cursor, to: end },
      { keysOnly: true, limit: batch, ...(revision > 0 && { revision }) },
    );
    if (revision === 0) [revision, count] = [page.revision, page.count];
    batch = Math.min(batch * 2, maxBatch);
    let index = 0;
    while (index < page.kvs.length) {
      if (entries.length === limit) {
        const next = keyText(cursor);
        return { prefix: keyText(prefix), revision, entries, count, next };
      }
      const kv = page.kvs[index]!;
      const folder = folderOf(kv.key, prefix.length);
      if (folder === undefined) {
        entries.push({
          kind: "key",
          key: keyText(kv.key),
          version: kv.version,
          modRevision: kv.modRevision,
          ...(kv.lease !== 0n && { lease: leaseText(kv.lease) }),
        });
        cursor = keyAfter(kv.key);
        index++;
        continue;
      }
      const first = index;
      while (index < page.kvs.length && startsWith(page.kvs[index]!.key, folder)) index++;
      let inFolder = index - first;
      if (index === page.kvs.length && page.more) {
        inFolder = (await client.kv.count({ prefix: folder }, { revision })).count;
        batch = minBatch;
      }
      entries.push({ kind: "folder", key: keyText(folder), count: inFolder });
      cursor = prefixEnd(folder);
    }
    if (!page.more) return { prefix: keyText(prefix), revision, entries, count };
  }
}

/**
 * Returns the folder directly below the prefix that contains `key`, if any. For example,
 * "app/users/7" under "app/" is in "app/users/". A slash at the start of a name is part of that
 * name.
 */
function folderOf(key: Uint8Array, prefixLength: number): Uint8Array | undefined {
  const isNameStart = prefixLength === 0 || key[prefixLength - 1] === slashByte;
  const start = isNameStart && key[prefixLength] === slashByte ? prefixLength + 1 : prefixLength;
  const slash = key.indexOf(slashByte, start);
  return slash === -1 ? undefined : key.subarray(0, slash + 1);
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return (
    key.length >= prefix.length && Buffer.compare(key.subarray(0, prefix.length), prefix) === 0
  );
}
