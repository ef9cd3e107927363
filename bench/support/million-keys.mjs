// Provides a data directory with a million keys that were written in random order. Each server writes
// it once per run, and the sections that use it must not change the keys.
import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { allKeys } from "../../dist/src/index.js";
import { measure, settle } from "./measure.mjs";
import { putRandomKeys, putsPerTxn } from "./random-keys.mjs";

/** Resolves to { keys, dataDir, figures }, with the figures of the writes. */
export async function millionKeys({ server, sharedFolder, start, scaled }) {
  const keys = scaled(1_000_000 / putsPerTxn) * putsPerTxn;
  const dataDir = join(sharedFolder, `keys-${server.role}`);
  const figuresFile = `${dataDir}.json`;
  if (!existsSync(figuresFile)) {
    rmSync(dataDir, { recursive: true, force: true });
    const store = await start({ dataDir });
    const figures = await measure(store, () => putRandomKeys(store.client(), keys));
    await settle(store);
    await store.stop();
    writeFileSync(figuresFile, JSON.stringify(figures));
  }
  return { keys, dataDir, figures: JSON.parse(readFileSync(figuresFile, "utf8")) };
}

/** Streams all keys with their values, or stops at the time `endMs`. */
export async function scan(client, keys, endMs = Infinity) {
  let scanned = 0;
  for await (const { kvs } of client.kv.stream(allKeys, { timeoutMs: 600_000 })) {
    scanned += kvs.length;
    if (performance.now() > endMs) return;
  }
  assert.equal(scanned, keys);
}
