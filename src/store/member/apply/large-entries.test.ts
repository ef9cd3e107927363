// The limits that a member derives from the size of its heap, tested with a heap size of a few hundred kilobytes.

import { expect, onTestFinished, test, vi } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { DeleteRangeRequest, TxnRequest } from "../../../wire/generated/rpc.ts";
import { Store } from "../../mvcc/store.ts";
import { bytes, type Command, MemberWorld, Outcomes, proposeAll } from "../testing/member-world.ts";
import { CommandField } from "./command-field.ts";
import { PackedKeyValues } from "./packed-key-values.ts";

const everything = { key: bytes("\0"), rangeEnd: bytes("\0") };
const putOf = (key: string) => ({
  request: { $case: "requestPut" as const, value: { key: bytes(key) } },
});
const rangeOf = (value: object) => ({ request: { $case: "requestRange" as const, value } });

/** Advances the clock until `work` has settled. */
async function passUntil<Result>(world: MemberWorld, work: Promise<Result>): Promise<Result> {
  let isSettled = false;
  const settle = () => {
    isSettled = true;
  };
  work.then(settle, settle);
  while (!isSettled) await world.pass(5);
  return work;
}

/** Opens a member with 50 flushed keys under each of the prefixes "0/" to "39/". */
async function filled(heapBytes: number): Promise<MemberWorld> {
  const world = new MemberWorld(1, {
    heapBytes,
    flushChanges: 1e9,
    flushDelayMs: 1e9,
    snapshotCount: 1e9,
  });
  onTestFinished(() => {
    vi.restoreAllMocks();
    return world.close();
  });
  await world.open();
  for (let prefix = 0; prefix < 40; prefix++) {
    const success = Array.from({ length: 50 }, (_, i) => putOf(`${prefix}/${i}`));
    await passUntil(world, world.txn({ success }));
  }
  await world.replica.store.flush(world.replica.appliedIndex);
  return world;
}

function deleteOf(prefix: number): Command {
  const request = { key: bytes(`${prefix}/`), rangeEnd: bytes(`${prefix}0`), prevKv: false };
  return [CommandField.deleteRange, DeleteRangeRequest.encode(request).finish()];
}

/**
 * Returns a function that reports the largest unflushed size that any command saw when it began.
 */
function trackBacklog(): () => number {
  let mostBytes = 0;
  const { begin } = Store.prototype;
  vi.spyOn(Store.prototype, "begin").mockImplementation(function (this: Store) {
    mostBytes = Math.max(mostBytes, this.memtableBytes);
    return begin.call(this);
  });
  return () => mostBytes;
}

test("many deletes in one batch wait for flushes instead of filling the heap", async () => {
  const world = await filled(200_000);
  const mostBytes = trackBacklog();
  const outcomes = new Outcomes();
  proposeAll(
    world,
    outcomes,
    Array.from({ length: 40 }, (_, prefix) => deleteOf(prefix)),
  );
  while (outcomes.order.length < 40) await world.pass(5);
  expect([...outcomes.byTicket.values()].every(({ ok }) => ok)).toBe(true);
  expect(world.all()).toEqual([]);
  expect(mostBytes()).toBeLessThanOrEqual(50_000);
});

test("a replay flushes as it goes, so it fits into a smaller heap than the one that wrote the log", async () => {
  const world = await filled(1e9);
  for (let prefix = 0; prefix < 40; prefix++) await world.replica.proposeAsync(...deleteOf(prefix));
  expect(world.replica.store.memtableBytes).toBeGreaterThan(400_000);
  await world.crash();
  Object.assign(world.options, { heapBytes: 200_000 });
  const mostBytes = trackBacklog();
  await passUntil(world, world.open());
  expect(world.all()).toEqual([]);
  expect(mostBytes()).toBeLessThanOrEqual(50_000);
});

test("a transaction whose range is too large to sort applies its writes and reports the limit", async () => {
  const world = await filled(400_000);
  const sorted = { ...everything, sortOrder: 2, sortTarget: 3 };
  await expect(
    world.txn({ success: [putOf("a"), rangeOf(sorted), putOf("b")] }),
  ).rejects.toMatchObject({
    code: Status.RESOURCE_EXHAUSTED,
    message: expect.stringMatching(/was carried out.*too large to sort/),
  });
  expect([world.get("a"), world.get("b")]).toEqual(["", ""]);
  const { responses } = await world.txn({
    success: [putOf("a"), rangeOf({ ...sorted, limit: 3 })],
  });
  expect(responses[1]?.response?.value).toMatchObject({ count: 2002, more: true });
});

test("a member builds no reply for an entry that none of its clients waits for", async () => {
  const world = await filled(1e9);
  const deletion = {
    request: { $case: "requestDeleteRange" as const, value: { ...everything, prevKv: true } },
  };
  const request = TxnRequest.fromPartial({ success: [rangeOf(everything), deletion] });
  const reply = await world.replica.proposeAsync(
    CommandField.txn,
    TxnRequest.encode(request).finish(),
  );
  expect(reply.length).toBeGreaterThan(40_000);
  const parts = vi.spyOn(PackedKeyValues.prototype, "parts");
  const scan = vi.spyOn(Store.prototype, "scan");
  await world.reopen();
  expect([parts.mock.calls.length, scan.mock.calls.length]).toEqual([0, 0]);
  expect(world.all()).toEqual([]);
});

test("a grant beyond the number of leases that fit into the heap is refused before it is logged", async () => {
  const world = new MemberWorld(1, { heapBytes: 768 * 100 });
  onTestFinished(() => world.close());
  await world.open();
  for (let id = 1n; id <= 100n; id++) await passUntil(world, world.grant(id, 600));
  const { appliedIndex } = world.replica;
  await expect(world.grant(101n, 600)).rejects.toThrow(/too many leases.*100/);
  expect(world.replica.appliedIndex).toBe(appliedIndex);
  await passUntil(world, world.revoke(1n));
  await passUntil(world, world.grant(101n, 600));
});

test("a new key is refused before it is logged if too many long keys share its first 950 bytes", async () => {
  const world = new MemberWorld(1, { heapBytes: 16 * 20_000 });
  onTestFinished(() => world.close());
  const { store } = await world.open();
  const stem = "k".repeat(950);
  const flush = () => store.flush(world.replica.appliedIndex);
  await world.txn({ success: Array.from({ length: 30 }, (_, i) => putOf(stem + i)) });
  await flush();
  await world.put(`${stem}0`, "an existing key can be changed");
  const { appliedIndex } = world.replica;
  const nested = {
    request: { $case: "requestTxn" as const, value: { failure: [putOf(`${stem}new`)] } },
  };
  await expect(world.put(`${stem}new`, "")).rejects.toThrow(/too many long keys/);
  await expect(world.txn({ success: [nested] })).rejects.toThrow(/too many long keys/);
  expect(world.replica.appliedIndex).toBe(appliedIndex);
  await world.put(`other ${stem}`, "");
  await world.delete(`${stem}1`, `${stem}3`);
  await flush();
  await world.put(`${stem}new`, "");
});

test("a member stops building a reply when the request times out, and still applies the writes", async () => {
  const world = new MemberWorld(1, { stepKeys: 4, applyPauseMs: 1000 });
  onTestFinished(() => {
    vi.restoreAllMocks();
    return passUntil(world, world.close());
  });
  const { store } = await world.open();
  const scan = vi.spyOn(store, "scan");
  const success = [...Array.from({ length: 30 }, () => rangeOf(everything)), putOf("last")];
  const outcome = world.txn({ success }).catch((error: Error) => error.message);
  while (!store.getCurrentText("last")) await world.pass(500, 500);
  expect(await outcome).toMatch(/timed out/);
  expect(scan.mock.calls.length).toBeLessThan(15);
});

test("a member whose database is full refuses writes before its applier stops, and keeps serving reads", async () => {
  const world = new MemberWorld(1, { heapBytes: 200_000 });
  onTestFinished(() => world.crash());
  await world.open();
  world.database.commitError = new StatusError(Status.RESOURCE_EXHAUSTED, "full");
  let refusal: unknown;
  for (let i = 0; refusal === undefined; i++) {
    await passUntil(world, world.put(`${i}`, "v".repeat(5000))).catch((error: Error) => {
      refusal = error.message;
    });
    await world.pass(100);
  }
  expect(refusal).toBe(EtcdErrors.noSpace.message);
  expect(world.replica.store.isBacklogged).toBe(false);
  world.database.commitError = undefined;
  await world.pass(300);
  await passUntil(world, world.put("after", ""));
});
