// Measures one member with a million keys that were written in random order: a restart, a full
// scan, and how much reads of cold data delay a cached read. Only the first round writes the keys.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { allKeys } from "../../dist/src/index.js";
import { drive, elapsedMs, measure, settle } from "../support/measure.mjs";
import { memoryMegabytes } from "../support/process-stats.mjs";
import { putRandomKeys, putsPerTxn, randomKey } from "../support/random-keys.mjs";
import { p99 } from "../support/report.mjs";

export const title = "Many keys and cold data";

export async function run({ server, folder, start, defer, scaled, record }) {
  const keys = scaled(1_000_000 / putsPerTxn) * putsPerTxn;
  const dataDir = join(folder, server.name);
  const forEachFile = (...command) =>
    execFileSync("find", [dataDir, "-type", "f", "-exec", ...command, ";"], { stdio: "ignore" });
  if (existsSync(dataDir)) {
    // The previous round evicted the files, and this one starts with them in the page cache.
    forEachFile("cat", "{}");
  } else {
    const first = await start({ dataDir });
    const row = `Write ${keys.toLocaleString("en-US")} keys (one round)`;
    record(row, await measure(first, () => putRandomKeys(first.client(), keys)));
    await settle(first);
    await first.stop();
  }
  const store = await start({ dataDir });
  const [{ process: member, endpoint }] = store.members;
  const client = store.client();
  record("Restart after `kill -9`, s", member.readyAfterMs / 1000);
  await settle(store);
  const count = async () => assert.equal((await client.kv.count(allKeys)).count, keys);
  await client.get(randomKey(0));
  record("Count of all keys, ms", await elapsedMs(count));
  const scan = async (endMs = Infinity) => {
    let scanned = 0;
    for await (const { kvs } of client.kv.stream(allKeys, { timeoutMs: 600_000 })) {
      scanned += kvs.length;
      if (performance.now() > endMs) return;
    }
    assert.equal(scanned, keys);
  };
  record("Full scan, s", (await elapsedMs(scan)) / 1000);
  record("Resident memory after the scan, MiB", memoryMegabytes(member.pid).total);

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
    "during a cold scan": () => scan(performance.now() + durationMs),
  };
  for (const [when, load] of Object.entries(loads)) {
    // This evicts each file from the page cache, except for pages that a process has mapped.
    forEachFile("dd", "if={}", "iflag=nocache", "count=0");
    probe.postMessage("start");
    await load();
    probe.postMessage("stop");
    record(`p99 of a cached read ${when}, ms`, p99((await once(probe, "message"))[0]));
  }
}
