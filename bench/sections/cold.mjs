// Measures how much reads of cold data delay a cached read, on one member with a million keys.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { drive, settle } from "../support/measure.mjs";
import { millionKeys, scan } from "../support/million-keys.mjs";
import { evictFiles, loadFiles } from "../support/page-cache.mjs";
import { randomKey } from "../support/random-keys.mjs";
import { p99 } from "../support/report.mjs";

export const title = "Cold data";

export async function run(context) {
  const { start, defer, scaled, record } = context;
  const { keys, dataDir } = await millionKeys(context);
  loadFiles(dataDir);
  const store = await start({ dataDir });
  const [{ endpoint }] = store.members;
  const client = store.client();
  await settle(store);
  await scan(client, keys);
  const probe = new Worker(new URL("../support/read-probe.mjs", import.meta.url), {
    workerData: { endpoint, key: randomKey(0) },
  });
  defer(() => probe.terminate());
  await once(probe, "message");
  const durationMs = scaled(2_000);
  const read = async () => assert.ok(await client.get(randomKey(randomInt(keys))));
  const loads = {
    "without other load": () => sleep(durationMs / 2),
    "during cold random reads": () => drive({ inFlight: 32, durationMs }, read),
    "during a cold scan": () => scan(client, keys, performance.now() + durationMs),
  };
  for (const [when, load] of Object.entries(loads)) {
    evictFiles(dataDir);
    probe.postMessage("start");
    await load();
    probe.postMessage("stop");
    record(`p99 of a cached read ${when}, ms`, p99((await once(probe, "message"))[0]));
  }
}
