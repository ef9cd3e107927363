// Reads one page of a level for the key browser, with the number of keys in each folder.

import type { Client } from "../../client/index.ts";
import { keyAfter, prefixEnd } from "../../client/kv/key-range.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import { type Entry, walkLevel } from "../../operations/key-listing/walk-level.ts";
import type { LevelEntry, LevelView } from "../api.ts";
import { leaseText } from "./values.ts";

const separator = Buffer.from("/");

export interface LevelQuery {
  readonly prefix: Uint8Array;
  /** The key at which this page starts. For the first page, it is the prefix itself. */
  readonly from: Uint8Array;
  readonly limit: number;
}

export async function readLevel(client: Client, query: LevelQuery): Promise<LevelView> {
  const { prefix, from, limit } = query;
  const { revision, count } = await client.kv.count({ from, to: prefixEnd(prefix) });
  const entries: LevelEntry[] = [];
  const view = { prefix: keyText(prefix), revision, entries, count };
  const walk = new KeyWalk({ prefix, from, revision }, client);
  let next = from;
  for await (const batch of walkLevel(walk, { separator })) {
    for (const entry of batch) {
      if (entries.length === limit) return { ...view, next: keyText(next) };
      entries.push(await describeEntry(client, entry, walk.revision));
      next = entry.kv ? keyAfter(entry.key) : prefixEnd(entry.key);
    }
  }
  return view;
}

async function describeEntry(client: Client, entry: Entry, revision: number): Promise<LevelEntry> {
  const key = keyText(entry.key);
  if (entry.kv) {
    const { version, modRevision, lease } = entry.kv;
    return {
      kind: "key",
      key,
      version,
      modRevision,
      ...(lease !== 0n && { lease: leaseText(lease) }),
    };
  }
  if (!entry.isSkipped) return { kind: "folder", key, count: entry.keys };
  const { count } = await client.kv.count({ prefix: entry.key }, { revision });
  return { kind: "folder", key, count };
}
