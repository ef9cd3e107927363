// Tests a single member with a damaged block, mostly against a sound twin that gets only the writes
// which the damaged member has acknowledged.

import { expect, test, vi } from "vitest";
import { byLength } from "../../../../test/support/length.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { systemError } from "../../../io/testing/memory-disk.ts";
import { AuthRoleAddRequest, AuthUserAddRequest, TxnRequest } from "../../../wire/generated/rpc.ts";
import { entryPrefixBytes, PrefixAt, writePrefixTag } from "../../../wire/write-numbers.ts";
import type { RangeOptions } from "../../mvcc/range/range.ts";
import { RecordingSink } from "../../mvcc/testing/watch-fakes.ts";
import type { TableName } from "../../storage/backend.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { CommandField } from "../apply/command-field.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { CorruptionChecks } from "../maintenance/corruption-checks.ts";
import type { MemberOptions } from "../replica/member-options.ts";
import { type Block, DamageWorld } from "../testing/damage-world.ts";
import { bytes, turns } from "../testing/member-world.ts";

const keys = Array.from({ length: 60 }, (_, i) => `k${String(i).padStart(2, "0")}`);
const dataLoss = {
  code: Status.DATA_LOSS,
  message: expect.stringContaining("portal snapshot salvage"),
};
const putOf = (key: string, value: string, lease = 0n) => ({
  request: { $case: "requestPut" as const, value: { key: bytes(key), value: bytes(value), lease } },
});
const deleteOf = (key: string, end: string) => ({
  request: {
    $case: "requestDeleteRange" as const,
    value: { key: bytes(key), rangeEnd: bytes(end) },
  },
});

function addUser(world: DamageWorld, name: string): Promise<unknown> {
  const request = AuthUserAddRequest.fromPartial({ name, options: { noPassword: true } });
  return world.replica.proposeAsync(
    CommandField.authUserAdd,
    AuthUserAddRequest.encode(request).finish(),
  );
}

/** Fills every table. With one key per step, a delete of 16 keys begins to pack them. */
async function populated(options: Partial<MemberOptions> = {}): Promise<DamageWorld> {
  const world = new DamageWorld(1, { stepKeys: 1, ...options });
  await world.open();
  const role = AuthRoleAddRequest.encode({ name: "readers" }).finish();
  await Promise.all([
    world.grant(1n, 1000),
    world.grant(2n, 1000),
    addUser(world, "alice"),
    world.replica.proposeAsync(CommandField.authRoleAdd, role),
    ...keys.map((key, i) => world.put(key, key.repeat(70), { lease: BigInt(i % 3) })),
  ]);
  await world.flush();
  await world.txn({ success: ["k03", "k31", "k58"].map((key) => putOf(key, "second")) });
  await world.delete("k20");
  await world.flush();
  return world;
}

/** Restarts the member with a flipped bit in a block of a table's oldest run. */
async function damage(world: DamageWorld, table: TableName, at = 0): Promise<Block> {
  const block = world.blocks([table])[at] as Block;
  await world.crash();
  await world.flip(block);
  await world.open();
  return block;
}

const reads: RangeOptions[] = [
  ...[...keys, "a", "new", "tail"].map((key) => ({ key: bytes(key) })),
  ...["k03", "k20"].map((key) => ({ key: bytes(key), revision: 61 })),
  ...[{}, { countOnly: true }, { keysOnly: true, limit: 3 }].flatMap((more) => [
    { key: bytes("\0"), rangeEnd: bytes("\0"), ...more },
    { key: bytes("k45"), rangeEnd: bytes("k50"), ...more },
  ]),
];

/** Expects every read to match the twin's or to report the damage, and counts the latter. */
function countLostReads(world: DamageWorld, twin: DamageWorld): number {
  type Read = (replica: DamageWorld["replica"]) => unknown;
  const all: Read[] = [
    ...reads.map(
      (read): Read =>
        ({ store }) => {
          const result = store.range(read);
          return "error" in result
            ? result.error
            : result.count + Buffer.concat(result.kvs).toString("hex");
        },
    ),
    ...keys.map(
      (key): Read =>
        ({ store }) =>
          Buffer.from(store.getCurrentText(key) ?? []).toString("hex"),
    ),
    ({ store }) => JSON.stringify(store.hashKv(0)),
    ({ auth }) => [...auth.users(), ...auth.roles()].map(({ name }) => name).join(),
  ];
  if (!world.replica.store.unapplied)
    all.push(({ lessor }) => [1n, 2n].map((id) => [lessor.has(id), ...lessor.keysOf(id)]).join());
  const lost: unknown[] = [];
  const expected = all.map((read) => read(twin.replica));
  const found = all.map((read, at) => {
    try {
      return read(world.replica);
    } catch (error) {
      lost.push(error);
      return expected[at];
    }
  });
  expect(found).toEqual(expected);
  expect(lost).toMatchObject(lost.map(() => dataLoss));
  expect(world.failures).toEqual([]);
  return lost.length;
}

const writes: ((world: DamageWorld) => Promise<unknown>)[] = [
  (world) => world.put("a", "kept", { lease: 1n }),
  (world) =>
    world.txn({ success: ["a", "new", "k01", "k25", "k55"].map((key) => putOf(key, "third", 2n)) }),
  (world) => world.put("k47", "fourth", { prevKv: true }),
  (world) => world.txn({ success: [putOf("a", "fifth"), deleteOf("k02", "k44")] }),
  (world) => world.revoke(1n),
  (world) => world.put("new", "last"),
];

async function writeTail(world: DamageWorld): Promise<void> {
  await world.put("k10", "unflushed");
  await world.put("tail", "unflushed");
  await world.delete("k46", "k48");
  await world.revoke(2n);
  await world.grant(2n, 1000);
  await addUser(world, "bob");
}

const harms = {
  flipped: (world: DamageWorld, block: Block) => world.flip(block),
  zeroed: (world: DamageWorld, { path, start, end }: Block) =>
    world.overwrite(path, start, Buffer.alloc(end - start)),
  truncated: (world: DamageWorld, { path, start }: Block) => world.truncate(path, start),
};

test.each([
  ["flipped", "flushed", 0],
  ["flipped", "unflushed", 1],
  ["zeroed", "flushed", 2],
  ["zeroed", "unflushed", 3],
  ["truncated", "flushed", 4],
] as const)(
  "serves nothing wrong with any %s block after %s writes",
  async (harm, tail, number) => {
    const stride = byLength({ short: 29, full: harm === "flipped" ? 5 : 11, long: 1 });
    const blocks = (await populated()).blocks();
    for (const block of blocks.filter((_, at) => at % stride === (number * 4) % stride)) {
      const [world, twin] = [await populated(), await populated()];
      if (tail === "unflushed") await Promise.all([world, twin].map(writeTail));
      await world.crash();
      const sound = Buffer.from(world.disk.bytesOf(block.path));
      await harms[harm](world, block);
      const opened = await world.open().catch((error: unknown) => error);
      if (opened instanceof Error) {
        expect(opened).toBeInstanceOf(DatabaseDamagedError);
        expect(opened).toMatchObject(dataLoss);
        const isVital = /^(meta|lease|auth.*)$/.test(block.table) && !block.isRedundant;
        expect(isVital || harm === "truncated", JSON.stringify(block)).toBe(true);
        continue;
      }
      await world.replica.publish({ name: "test", clientUrls: [] });
      const holdsKeys = /^(current|history|versions)$/.test(block.table) && !block.isRedundant;
      expect(countLostReads(world, twin)).toBeLessThanOrEqual(holdsKeys ? 80 : 0);
      for (const write of writes) {
        await write(world).then(
          () => write(twin),
          (error: unknown) => expect(error).toMatchObject(dataLoss),
        );
      }
      countLostReads(world, twin);
      await world.reopen();
      countLostReads(world, twin);
      // A replay that can read the block must reach the same state.
      await world.crash();
      world.disk.replace(block.path, sound);
      await world.open();
      expect(countLostReads(world, twin)).toBe(0);
    }
  },
);

test("fails only the write that needs the block, and records it for a salvage", async () => {
  const world = await populated();
  await damage(world, "current");
  await world.pass(100);
  const index = world.replica.appliedIndex + 2;
  const results = await Promise.allSettled(["k50", "k00", "k51"].map((key) => world.put(key, "x")));
  expect(results).toMatchObject([
    { value: { header: { revision: 64 } } },
    { reason: dataLoss },
    { value: { header: { revision: 65 } } },
  ]);
  await world.reopen();
  expect(String(world.replica.store.getMeta(MetaKey.skippedEntries))).toBe(String(index));
  expect(world.repairStatus.damages).toMatchObject([{ kind: "database", isBlocked: true }]);
  expect(world.replica.status().errors).toEqual([dataLoss.message]);
  expect((await world.put("k52", "x")).header?.revision).toBe(66);
});

test("applies a numbered write whose kept reply alone needs the block", async () => {
  const world = await populated();
  const { appliedIndex, store } = world.replica;
  const get = { request: { $case: "requestRange" as const, value: { key: bytes("k00") } } };
  const txn = TxnRequest.encode(
    TxnRequest.fromPartial({ success: [get, putOf("k50", "x")] }),
  ).finish();
  const writePrefix = (entry: Buffer) => {
    writePrefixTag(entry.fill(0, 0, entryPrefixBytes), entryPrefixBytes);
    entry.writeDoubleLE(appliedIndex, PrefixAt.since);
    entry.writeDoubleLE(store.currentRevision, PrefixAt.since + 8);
    entry.writeUInt32LE(1, PrefixAt.number);
  };
  await new Promise((reply, fail) => {
    const numbering = { writePrefix, setReceipt: () => {}, onRepeated: () => {} };
    world.replica.propose(CommandField.txn, { reply, fail, numbering }, txn, 0, txn.length);
  });
  // The replay has no proposer, like a follower.
  await damage(world, "current");
  await world.pass(100);
  expect(world.replica.store.getMeta(MetaKey.skippedEntries)).toBeUndefined();
  expect((await world.put("k50", "y", { prevKv: true })).prevKv?.value).toEqual(bytes("x"));
});

test("becomes read-only if it cannot flush past a skipped entry", async () => {
  const world = await populated();
  await damage(world, "current");
  world.disk.fault = (step, path) =>
    step === "write" && path.includes("tables") ? systemError("ENOSPC", path) : undefined;
  const results = await Promise.allSettled(["k00", "k51"].map((key) => world.put(key, "x")));
  expect(results).toMatchObject([{ reason: dataLoss }, { reason: dataLoss }]);
  expect(world.replica.store.getCurrentText("k52")).toBeDefined();
  await world.close();
});

function watch(world: DamageWorld, startRevision: number, prevKv = false) {
  const sink = new RecordingSink();
  const ended = vi.spyOn(sink, "compacted");
  world.replica.watchHub.watch(
    { key: bytes("k"), rangeEnd: bytes("l"), startRevision, prevKv },
    sink,
  );
  return { sink, ended };
}

test("offers no outdated state after a replay has run into the block", async () => {
  const world = await populated();
  await world.put("k00", "acknowledged");
  await damage(world, "current");
  const { replica } = world;
  const { consistentIndex } = replica.store;
  const { ended } = watch(world, 64);
  await expect(world.put("k50", "x")).rejects.toThrow("read-only");
  await expect(replica.openSnapshot(new AbortController().signal)).rejects.toMatchObject(dataLoss);
  await expect(replica.leaseCalls.times(1n, true)).rejects.toMatchObject(dataLoss);
  await expect(replica.leaseCalls.renew(1n)).rejects.toMatchObject(dataLoss);
  expect(() => replica.store.range({ key: bytes("k50"), revision: 64 })).toThrow("read-only");
  await world.pass(300);
  expect(ended).toHaveBeenCalledWith(0, expect.objectContaining(dataLoss));
  await world.close();
  expect((await world.open()).store.consistentIndex).toBe(consistentIndex);
});

test("cancels only the watchers that need a damaged value", async () => {
  const world = await populated();
  await damage(world, "history");
  const [failing, others] = [
    [watch(world, 2), watch(world, 0, true)],
    [watch(world, 0), watch(world, 63)],
  ];
  await world.put("k00", "replaces the damaged value");
  await world.pass(200);
  for (const { ended } of failing)
    expect(ended.mock.calls).toEqual([[0, expect.objectContaining(dataLoss)]]);
  expect(others.map(({ sink }) => sink.keys())).toEqual([["k00"], ["k20", "k00"]]);
});

test("keeps a lease with a damaged key without retrying all the time, and expires others", async () => {
  const world = await populated();
  for (const [lease, key] of [
    [3n, "k00"],
    [4n, "k59"],
  ] as const) {
    await world.grant(lease, 2);
    await world.put(key, "x", { lease });
  }
  await world.flush();
  await world.replica.defragment();
  await damage(world, "current");
  await world.pass(20_000, 1000);
  expect(world.replica.lessor.leases()).toEqual([1n, 2n, 3n]);
  expect(world.replica.metrics.leasesExpired.value).toBe(2);
});

test("ends a history compaction at the damage, and fails snapshots and membership changes", async () => {
  const world = await populated();
  await damage(world, "history", 1);
  await world.compact(62);
  const physical = expect(world.replica.whenCompacted()).rejects.toMatchObject(dataLoss);
  await world.pass(500, 50);
  await physical;
  await expect(world.compact(63)).rejects.toMatchObject(dataLoss);
  for (const format of ["etcd", "archive"] as const)
    await expect(
      world.replica.openSnapshot(new AbortController().signal, format),
    ).rejects.toMatchObject(dataLoss);
  await expect(
    world.replica.reconfigurer.addMember(["http://localhost:1"], true),
  ).rejects.toMatchObject(dataLoss);
  await world.put("k00", "x");
});

test("flushes and merges around a damaged run, and keeps the WAL across a restart", async () => {
  const world = await populated({ walSegmentBytes: 4096, stepKeys: 512 });
  await damage(world, "current");
  await world.replica.scrub();
  const segments = await world.disk.list("/data/member/wal");
  await world.reopen();
  const change = vi.spyOn(world.backend.versions, "change");
  // These keys overfill the bucket of counts that has the damaged block.
  for (let round = 0; round < 55; round++) {
    await world.txn({ success: keys.slice(20).map((key) => putOf(`z${round}${key}`, "")) });
    await world.pass(100);
  }
  await world.flush();
  expect(world.backend.versions.current.current.length).toBeLessThan(12);
  expect(change.mock.calls.length).toBeLessThan(80);
  expect(await world.disk.list("/data/member/wal")).toEqual(
    expect.arrayContaining(segments.filter((name) => name.endsWith(".wal"))),
  );
  expect([world.replica.store.keyCount, world.repairStatus.found.database]).toEqual([2259, 1]);
});

test("reports health again once a compaction has replaced a damaged index", async () => {
  const world = await populated();
  await damage(
    world,
    "current",
    world.blocks(["current"]).findIndex((one) => one.isRedundant),
  );
  expect(world.all()).toHaveLength(59);
  await turns(1);
  expect(world.repairStatus.damages).toHaveLength(1);
  await world.replica.defragment();
  await world.pass(500);
  expect(world.repairStatus.damages).toEqual([]);
});

test("starts although the defragmentation at the start runs into the block", async () => {
  const world = await populated({ bootstrapDefragBytes: 1 });
  await damage(world, "current");
  await world.put("k50", "x");
  await expect(world.flush()).resolves.toBe(world.replica.appliedIndex);
});

test("stops at the damage if repair is off", async () => {
  const world = await populated({ autoRepair: false });
  await damage(world, "current");
  await expect(world.put("k00", "x")).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  expect(world.failures).toEqual([expect.any(DatabaseDamagedError)]);
});

test.each(["missing", "empty", "garbage", "outdated", "unreadable"])(
  "reports a manifest that is %s as a damaged database",
  async (state) => {
    const world = await populated({ walSegmentBytes: 4096 });
    const path = "/data/member/db";
    const old =
      state === "outdated"
        ? Buffer.from(world.disk.bytesOf(path))
        : Buffer.alloc(state === "empty" ? 0 : 99, 7);
    await world.put("k00", "x");
    await world.pass(300);
    await world.close();
    if (state === "missing") await world.disk.remove(path);
    else if (state === "unreadable")
      world.disk.fault = (_, one) => (one === path ? systemError("EIO", one) : undefined);
    else world.disk.replace(path, old);
    await expect(world.open()).rejects.toBeInstanceOf(DatabaseDamagedError);
  },
);

test("forgets a failed read once a scrub has verified the file", async () => {
  const world = await populated();
  world.disk.fault = (operation, path) =>
    operation === "open" && path.includes("/tables/") ? systemError("EIO", path) : undefined;
  await world.replica.scrub();
  expect(world.repairStatus.damages).toHaveLength(1);
  world.disk.fault = () => undefined;
  await world.replica.scrub();
  expect(world.repairStatus.damages).toEqual([]);
});

test("does not replay a skipped entry after the manifest is lost", async () => {
  const world = await populated();
  await damage(world, "current");
  await Promise.allSettled(["k00", "k50"].map((key) => world.put(key, "x")));
  await world.crash();
  await world.disk.remove("/data/member/db");
  await expect(world.open().then(() => {})).rejects.toMatchObject(dataLoss);
});

test.each([
  ["skipped an entry", "current", 0],
  ["ended a compaction", "history", 1],
] as const)("asks for a restart if a passing read error has %s", async (_, table, at) => {
  const world = await populated();
  const block = await damage(world, table, at);
  await Promise.allSettled([table === "current" ? world.put("k00", "x") : world.compact(62)]);
  await world.pass(500, 50);
  await world.flip(block);
  await world.replica.scrub();
  expect(world.repairStatus.damages[0]?.activity).toMatch(/restart the member/);
  await expect(
    world.replica.reconfigurer.addMember(["http://localhost:1"], true),
  ).rejects.toMatchObject(dataLoss);
  await world.reopen();
  expect(world.replica.status().errors).toEqual([]);
});

test("the initial corruption check neither passes nor prevents the start", async () => {
  const world = await populated();
  await damage(world, "history");
  const log = { ...silentLogger, info: vi.fn(), warn: vi.fn() };
  const { signal } = new AbortController();
  const dependencies = { log, signal, requestTimeoutMs: 1000, raiseCorrupt: () => {} };
  await new CorruptionChecks({
    ...dependencies,
    replica: world.replica,
    clock: world.clock,
  }).initial();
  expect(String(log.info.mock.calls)).not.toContain("passed");
  expect(world.repairStatus.damages).toHaveLength(1);
});
