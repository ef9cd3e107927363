// Measures what an operator does to three members with a million keys: bringing back a member that
// missed every write, compacting, and saving and restoring a backup.
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { allKeys } from "../../dist/src/index.js";
import { binary } from "../../test/interop/binaries.mjs";
import { capture } from "../support/h2load.mjs";
import { drive, elapsedMs, settle } from "../support/measure.mjs";
import { putRandomKeys, putsPerTxn, randomKey } from "../support/random-keys.mjs";

export const title = "Compaction and backups";

export async function run({ server, start, scaled, record }) {
  const keys = scaled(1_000_000 / putsPerTxn) * putsPerTxn;
  const store = await start({ size: 3 });
  const { leader, followers } = await store.roles();
  const client = store.client(leader);
  await followers[0].process.kill();
  // Each key is written twice, so that the compaction has a version to remove.
  for (let pass = 0; pass < 2; pass += 1) await putRandomKeys(client, keys);
  record("A member catches up, s", (await store.startMember(followers[0])) / 1000);

  const put = () => client.put(randomKey(0), "probe");
  const underLoad = async (action, work) => {
    await settle(store);
    const done = new AbortController();
    const [durationMs, { p99Ms }] = await Promise.all([
      elapsedMs(work).finally(() => done.abort()),
      drive({ inFlight: 100, perSecond: 500, signal: done.signal }, put),
    ]);
    if (action) record(`${action}, s`, durationMs / 1000);
    record(`${action ?? "No maintenance"}: p99 of 500 puts per second, ms`, p99Ms);
  };
  await underLoad(undefined, () => sleep(scaled(5_000)));
  const { revision } = await put();
  await underLoad("Compaction", () =>
    client.kv.compact(revision, { physical: true, timeoutMs: 600_000 }),
  );

  const isEtcd = server.name === "etcd";
  const snapshot = (tool, ...words) =>
    capture(isEtcd ? binary(tool) : server.command.at(-2), ["snapshot", ...words]);
  const formats = { "a snapshot": [], ...(!isEtcd && { "an archive": ["--archive"] }) };
  for (const [format, flags] of Object.entries(formats)) {
    const [file, dataDir] = ["saved", "restored"].map((x) => join(store.folder, `${x} ${format}`));
    await underLoad(`Saving ${format}`, () =>
      snapshot("etcdctl", "save", file, `--endpoints=${leader.endpoint}`, ...flags),
    );
    const startedMs = performance.now();
    await snapshot("etcdutl", "restore", file, `--data-dir=${dataDir}`);
    const restored = await start({ dataDir });
    record(`Restoring ${format} until it is served, s`, (performance.now() - startedMs) / 1000);
    assert.equal((await restored.client().kv.count(allKeys)).count, keys);
    await restored.stop();
  }
}
