// Checks that etcd's database files survive a round trip through Portal. A snapshot from a real
// etcd is imported into a Portal database and exported again. Every row of every bucket, and the
// history hash, must be unchanged.

import { beforeAll, describe, test } from "vitest";
import { Random } from "../../dist/src/base/random.js";
import { systemDisk as disk } from "../../dist/src/io/disk/disk.js";
import { systemClock as clock } from "../../dist/src/io/time/clock.js";
import { buildDatabase } from "../../dist/src/store/member/snapshot/build-database.js";
import { writeDatabaseFile } from "../../dist/src/store/member/snapshot/write-database-file.js";
import { Store } from "../../dist/src/store/mvcc/store.js";
import { BboltFile } from "../../dist/src/store/storage/bbolt/bbolt-file.js";
import { LsmDatabaseFiles } from "../../dist/src/store/storage/lsm/lsm-database-files.js";
import { ctl, putLoad, putUsers } from "../support/etcd/snapshot-load.mjs";
import { connect } from "../support/etcd-client.mjs";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { closedEndpoint, startServer, temporaryPaths } from "./fixtures.mjs";

const newPath = temporaryPaths("rows");
const histories = Array.from({ length: 12 }, (_, index) => index + 1);
let server;
let client;
beforeAll(async () => {
  server = await startServer("etcd");
  client = connect(server.endpoint);
  // etcd writes its version rows shortly after it has started to serve.
  const storageVersion = async () => (await client.call("status")).storageVersion;
  await until("etcd has a storage version", async () => /^3\.7/.test(await storageVersion()));
  return () => {
    client.close();
    return server.stop();
  };
});

describe("every row survives a round trip", () => {
  const random = new Random(20_261);

  test("a new server", () => checkRoundTrip());

  test.each(histories)("random history %i", async () => {
    await randomCommands(client, random);
    await checkRoundTrip();
  });

  test("users, a learner, large values", async () => {
    await putLoad(client, { firstLease: 5_001n });
    putUsers(binary("etcdctl"), server.endpoint);
    etcdctl("member", "add", "more", "--learner", `--peer-urls=http://${await closedEndpoint()}`);
    await checkRoundTrip();
  });

  test("no keys", async () => {
    etcdctl("del", "", "--from-key");
    await checkRoundTrip();
  });
});

function etcdctl(...args) {
  return ctl(binary("etcdctl"), server.endpoint, ...args);
}

/**
 * Sends random writes, lease grants and compactions. The key space is small, so keys are
 * overwritten, deleted and recreated.
 */
async function randomCommands(client, random) {
  const key = () => Buffer.from(`k${random.below(12)}`);
  const leases = [0n, 0n, 0n];
  for (let i = 0; i < 2; i++) {
    const { ID } = await client.call("leaseGrant", { ID: 0n, TTL: 36_000 });
    leases.push(ID);
  }
  const put = () => ({
    key: key(),
    value: Buffer.alloc(random.below(random.chance(0.1) ? 9000 : 20), "v"),
    lease: leases[random.below(leases.length)],
  });
  for (let i = 0; i < 60; i++) {
    const kind = random.below(10);
    if (kind < 5) await client.call("put", put());
    else if (kind < 7) await client.call("deleteRange", { key: key(), rangeEnd: key() });
    else if (kind < 9) {
      const success = [
        { request: { $case: "requestDeleteRange", value: { key: key(), rangeEnd: key() } } },
        ...Array.from({ length: 3 }, (_, n) => {
          const value = { ...put(), key: Buffer.from(`k${n * 4 + random.below(4)}`) };
          return { request: { $case: "requestPut", value } };
        }).slice(random.below(3)),
      ];
      // etcd rejects a transaction that deletes and puts the same key. That leaves the store
      // unchanged.
      await client.call("txn", { compare: [], success, failure: [] }).catch(() => {});
    } else {
      const { header } = await client.call("range", { key: Buffer.from("k") });
      const revision = Number(header.revision) - random.below(8);
      await client.call("compact", { revision, physical: true }).catch(() => {});
    }
  }
}

async function checkRoundTrip() {
  const name = newPath("snapshot");
  const [saved, written] = [`${name}.db`, `${name}.written.db`];
  etcdctl("snapshot", "save", saved);
  const wanted = await client.call("hashKV", { revision: 0 });
  const files = new LsmDatabaseFiles();
  const backend = await files.open(`${name}.portal`);
  try {
    await buildDatabase({ disk, path: saved, backend, clock });
    const { hash, revision } = Store.open({}, { backend }).hashKv(0);
    same({ hash, revision }, { hash: wanted.hash, revision: Number(wanted.hashRevision) });
    const snapshot = backend.snapshot();
    await writeDatabaseFile({ snapshot, disk, path: written, clock });
    snapshot.close();
  } finally {
    await backend.close();
  }
  same(await rowsOf(written), await rowsOf(saved));
}

async function rowsOf(path) {
  const rows = {};
  const file = await BboltFile.open({ disk, path });
  for (const bucket of file.bucketNames()) {
    rows[bucket] = "bucket";
    for await (const batch of file.scan(bucket)) {
      for (let i = 0; i < batch.count; i++) {
        rows[`${bucket} ${batch.key(i).toString("hex")}`] = batch.value(i).toString("hex");
      }
    }
  }
  await file.close();
  return rows;
}

function same(actual, wanted) {
  const names = new Set([...Object.keys(actual), ...Object.keys(wanted)]);
  const wrong = [...names].filter((name) => actual[name] !== wanted[name]);
  if (wrong.length === 0) return;
  const [first] = wrong;
  throw new Error(
    `${wrong.length} rows differ; ${first} is ${actual[first]}, expected ${wanted[first]}`,
  );
}
