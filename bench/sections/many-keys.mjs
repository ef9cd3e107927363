// Measures a restart, a count and a full scan of one member with a million keys.
import assert from "node:assert/strict";
import { allKeys } from "../../dist/src/index.js";
import { elapsedMs, settle } from "../support/measure.mjs";
import { millionKeys, scan } from "../support/million-keys.mjs";
import { loadFiles } from "../support/page-cache.mjs";
import { memoryMegabytes } from "../support/process-stats.mjs";
import { randomKey } from "../support/random-keys.mjs";

export const title = "A million keys";

export async function setUp(context) {
  const data = await millionKeys(context);
  context.record("Write the keys", data.figures);
  return data;
}

export async function run({ start, record }, { keys, dataDir }) {
  loadFiles(dataDir);
  const store = await start({ dataDir });
  const [{ process: member }] = store.members;
  const client = store.client();
  record("Restart after `kill -9`, s", member.readyAfterMs / 1000);
  await settle(store);
  loadFiles(dataDir);
  const count = async () => assert.equal((await client.kv.count(allKeys)).count, keys);
  await client.get(randomKey(0));
  record("Count of all keys, ms", await elapsedMs(count));
  record("Full scan, s", (await elapsedMs(() => scan(client, keys))) / 1000);
  record("Resident memory after the scan, MiB", memoryMegabytes(member.pid).total);
}
