// Tests that a member's state round-trips through a database file.

import { join } from "node:path";
import { expect, test } from "vitest";
import { systemDisk } from "../../../io/disk/disk.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import { BboltFile } from "../../storage/bbolt/bbolt-file.ts";
import { BboltWriter } from "../../storage/bbolt/bbolt-writer.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { buildDatabase } from "./build-database.ts";
import { confStateJson, parseConfState } from "./schema.ts";
import type { SnapshotPoint } from "./snapshot-files.ts";
import {
  bytes,
  clock,
  confState,
  copyThroughFile,
  expectEqualStates,
  filledStore,
  makeFolder,
  rootUser,
} from "./testing/filled-store.ts";
import { writeDatabaseFile } from "./write-database-file.ts";

test("round-trips a state through a database file", async () => {
  const folder = await makeFolder();
  const source = new MemoryBackend();
  const store = await filledStore(source);
  const snapshot = store.snapshot();
  const path = join(folder, "file");
  const facts = await writeDatabaseFile({ snapshot, disk: systemDisk, path, clock });
  expect(facts).toMatchObject({ index: 150, term: 7, confState, revision: store.currentRevision });
  const file = await BboltFile.open({ disk: systemDisk, path });
  await file.check();
  expect(facts.sizeBytes).toBe(file.sizeBytes);
  expect(file.bucketNames().map(String)).toEqual([
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "key",
    "lease",
    "members",
    "members_removed",
    "meta",
  ]);
  const row = async (bucket: string, key: string) => String(await file.get(bucket, bytes(key)));
  expect(await row("members", "fffffffffffffff0")).toBe(
    '{"id":18446744073709551600,"peerURLs":["http://a:1","http://b\\u003c\\u003e:2"],"name":"na\\"me","clientURLs":["http://c:3"]}',
  );
  expect(await row("members", "3")).toBe('{"id":3,"peerURLs":["http://e:1"],"isLearner":true}');
  expect(await row("members_removed", "abcd")).toBe("removed");
  expect(await row("cluster", "clusterVersion")).toBe("3.7.0");
  expect(await row("meta", "storageVersion")).toBe("3.7.0");
  expect(await row("meta", "confState")).toBe(
    '{"voters":[2,18446744073709551600],"learners":[3],"auto_leave":false}',
  );
  await file.close();
  const target = new MemoryBackend();
  const point = await buildDatabase({ disk: systemDisk, path, backend: target, clock });
  expect(point).toEqual({ index: 150, term: 7, confState: { ...confState } });
  expectEqualStates(target, source);
});

test("encodes 64-bit ids in a ConfState without losing precision", () => {
  for (const state of [
    confState,
    { ...confState, votersOutgoing: [5n], learnersNext: [2n ** 63n], autoLeave: true },
  ]) {
    expect(parseConfState(confStateJson(state))).toEqual(state);
  }
  expect(() => parseConfState("{")).toThrow(/confState/);
  expect(() => parseConfState('{"voters":[-1]}')).toThrow(/confState/);
});

test("uses the log position that a snapshot was sent for, and rejects a file that is ahead", async () => {
  const folder = await makeFolder();
  const store = await filledStore(new MemoryBackend());
  const path = await copyThroughFile(store, folder, "file");
  const backend = new MemoryBackend();
  const point: SnapshotPoint = { index: 160, term: 8, confState: { ...confState, voters: [1n] } };
  await buildDatabase({ disk: systemDisk, path, backend, clock, point });
  expect(readMetadata(backend).consistentIndex).toBe(160);
  expect(String(backend.get("meta", bytes(MetaKey.term)))).toBe("8");
  const early = buildDatabase({
    disk: systemDisk,
    path,
    backend: new MemoryBackend(),
    clock,
    point: { ...point, index: 140 },
  });
  await expect(early).rejects.toThrow(/at index 150/);
});

test("rejects a file with a damaged row in any bucket", async () => {
  const folder = await makeFolder();
  const bad: [bucket: string, key: Buffer, value: Buffer][] = [
    ["key", bytes("short"), bytes("")],
    ["lease", bytes("12345678"), bytes("")],
    ["lease", bytes("1"), bytes("")],
    ["members", bytes("xyz"), bytes("{}")],
    ["members", bytes("1"), bytes("not json")],
    ["alarm", Buffer.from([0xff]), bytes("")],
    ["meta", bytes("consistent_index"), bytes("x")],
    ["meta", bytes("scheduledCompactRev"), bytes("x")],
    ["meta", bytes("confState"), bytes("[")],
    ["cluster", bytes("downgrade"), bytes("[")],
    ["auth", bytes("authRevision"), bytes("x")],
    ["authUsers", bytes("root"), bytes("x")],
    ["authUsers", bytes("eve"), Buffer.from(rootUser())],
    ["authRoles", bytes("root"), bytes("")],
  ];
  for (const [i, [bucket, key, value]] of bad.entries()) {
    const path = join(folder, `bad${i}`);
    const writer = await BboltWriter.create({ disk: systemDisk, path });
    writer.bucket(bucket).add(key, value);
    await writer.finish();
    const built = buildDatabase({ disk: systemDisk, path, backend: new MemoryBackend(), clock });
    await expect(built, bucket).rejects.toMatchObject({ code: 15 });
  }
});
