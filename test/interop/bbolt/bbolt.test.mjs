// Checks Portal's bbolt reader and writer against the Go bbolt library. Each reads the files that
// the other wrote, and the library also modifies Portal's files as etcd would.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { systemDisk as disk } from "../../../dist/src/io/disk/disk.js";
import { BboltFile } from "../../../dist/src/store/storage/bbolt/bbolt-file.js";
import { BboltWriter } from "../../../dist/src/store/storage/bbolt/bbolt-writer.js";
import { ctl, putLoad, putUsers } from "../../support/etcd/snapshot-load.mjs";
import { connect } from "../../support/etcd-client.mjs";
import { firstSeed } from "../../support/length.ts";
import { binary } from "../binaries.mjs";
import { startServer, startServerForTest, temporaryPaths } from "../fixtures.mjs";
import { dump, run, same, testRandomFiles } from "./random-files.mjs";

const newPath = temporaryPaths("bbolt");

testRandomFiles(firstSeed, 3);

test("bbolt reads a large file that Portal wrote", async () => {
  const path = newPath("large.db");
  const writer = await BboltWriter.create({ disk, path });
  const bucket = writer.bucket("key");
  const key = Buffer.alloc(17, 0x5f);
  for (let i = 0; i < 400_000; i++) {
    key.writeUInt32BE(i, 4);
    if (!bucket.add(key, Buffer.alloc(i % 300, i))) await writer.drained();
  }
  await writer.finish();
  same(run("bboltcheck", "dump", path), await dump(path));
  rmSync(path);
});

describe("a snapshot of a real etcd", () => {
  let etcd;
  let saved;
  let copy;
  beforeAll(async () => {
    etcd = await startServer("etcd");
    [saved, copy] = [newPath("saved.db"), newPath("copy.db")];
    const client = connect(etcd.endpoint);
    await putLoad(client, { keys: 20_000 });
    client.close();
    putUsers(binary("etcdctl"), etcd.endpoint);
    ask(etcd, "snapshot", "save", saved);
  });
  afterAll(() => etcd?.stop());

  test("is read by Portal", async () => {
    same(await dump(saved), run("bboltcheck", "dump", saved));
  });

  test("has the same hash and revision in etcdutl as Portal's copy", async () => {
    await copyFile(saved, copy);
    same(await dump(copy), run("bboltcheck", "dump", copy));
    const [ours, theirs] = [copy, saved].map((path) => statusOf(path));
    assert.deepEqual([ours.hash, ours.revision], [theirs.hash, theirs.revision]);
    assert.equal(run("etcdutl", "hashkv", copy), run("etcdutl", "hashkv", saved));
  });

  test("gives an etcd that starts from Portal's copy the same data", async () => {
    const dataDir = newPath("restored");
    run("etcdutl", "snapshot", "restore", copy, "--skip-hash-check", "--data-dir", dataDir);
    const restored = await startServerForTest("etcd", { dataDir });
    const hashOf = (server) =>
      /"Hash" : (\d+)/.exec(ask(server, "endpoint", "hashkv", "-w", "fields"))[1];
    assert.equal(hashOf(restored), hashOf(etcd));
    assert.equal(ask(restored, "user", "list"), "alice\nroot\n");
    // These writes make etcd modify the B+ tree that Portal built.
    const client = connect(restored.endpoint);
    await putLoad(client, { keys: 2_000, firstLease: 601n });
    client.close();
    await restored.terminate();
    run("bboltcheck", "dump", join(dataDir, "member/snap/db"));
  });
});

function ask({ endpoint }, ...args) {
  return ctl(binary("etcdctl"), endpoint, ...args);
}

function statusOf(path) {
  return JSON.parse(run("etcdutl", "snapshot", "status", path, "-w", "json"));
}

/** Copies a database file record by record, with Portal's reader and writer. */
async function copyFile(from, to) {
  const file = await BboltFile.open({ disk, path: from });
  const writer = await BboltWriter.create({ disk, path: to });
  for (const name of file.bucketNames()) {
    const bucket = writer.bucket(name);
    for await (const batch of file.scan(name)) {
      for (let i = 0; i < batch.count; i++) {
        if (!bucket.add(batch.key(i), batch.value(i))) await writer.drained();
      }
    }
  }
  await writer.finish();
  await file.close();
}
