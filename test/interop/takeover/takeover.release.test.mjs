// Tests variations of takeover.test.mjs, and the return of a whole cluster to etcd.
import assert from "node:assert/strict";
import { test } from "vitest";
import { startCluster } from "../../support/cluster.mjs";
import { retry } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { restored, takeOver } from "./takeover-steps.mjs";

test("takes over after a clean stop", () => takeOver((server) => server.terminate()));

test("takes over after kill -9", () => takeOver((server) => server.kill()));

test("takes over a restored directory that etcd has already served", () =>
  restored({ hasServed: true }));

test("with --bbolt-on-stop, a cluster returns to etcd one member at a time", async () => {
  const kinds = ["portal", "portal", "portal"];
  const cluster = await startCluster({
    kinds,
    etcdBinary: binary("etcd"),
    env: { ETCD_BBOLT_ON_STOP: "true" },
  });
  try {
    let writes = 0;
    for (const kind of ["etcd", "portal"]) {
      for (const member of cluster.members) {
        await member.terminate();
        await member.start({ kind });
        const key = Buffer.from(`key${writes++}`);
        await retry(() => member.client.call("put", { key, value: key }));
      }
      const all = { key: Buffer.from("key"), rangeEnd: Buffer.from("kez") };
      const hashes = new Set();
      for (const { client } of cluster.members) {
        assert.deepEqual(Number((await retry(() => client.call("range", all))).count), writes);
        hashes.add((await client.call("hashKV", { revision: 0 })).hash);
      }
      assert.deepEqual(hashes.size, 1);
    }
  } finally {
    await cluster.stop();
  }
});
