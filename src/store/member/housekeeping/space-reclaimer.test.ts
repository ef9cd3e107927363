import { randomBytes } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { EtcdErrors } from "../../../wire/errors.ts";
import { DeleteRangeRequest } from "../../../wire/generated/rpc.ts";
import { CommandField } from "../apply/command-field.ts";
import type { MemberOptions } from "../open-member.ts";
import {
  bytes,
  MemberWorld,
  Outcomes,
  proposeAll,
  proposeAsClient,
  putCommand,
  turns,
} from "../testing/member-world.ts";

const quotaBytes = 400_000;
const value = (size = 10_000) => randomBytes(size).toString("latin1");

async function open(options: Partial<MemberOptions> = {}) {
  const world = new MemberWorld(1, { quotaBytes, compactsWhenFull: true, ...options });
  proposeAsClient(await world.open(), CommandField.put, CommandField.deleteRange);
  onTestFinished(() => world.close());
  /** Lets time pass only while `work` is slow to settle, so that writes outrun the background work. */
  const settle = async <Result>(work: Promise<Result>): Promise<Result> => {
    const state = { isDone: false };
    const done = () => Object.assign(state, { isDone: true });
    work.then(done, done);
    for (let turn = 0; !state.isDone; turn++) await (turn < 10 ? turns(1) : world.pass(5));
    return work;
  };
  const put = (key: string, text = value()) => settle(world.put(key, text));
  const fill = async (keyOf: (at: number) => string) => {
    for (let at = 0; at < 200; at++) await put(keyOf(at));
  };
  return { world, settle, put, fill };
}

test("a write that meets the quota waits for a compaction that keeps the recent history", async () => {
  const { world, put } = await open();
  for (let at = 0; at < 200; at++) {
    await put("page");
    const { currentRevision, compactRevision } = world.replica.store;
    expect(currentRevision - compactRevision).toBeGreaterThan(Math.min(at, 10));
  }
  expect(world.replica.store.compactRevision).toBeGreaterThan(150);
});

test("compacts in the background, but only once the store is nearly full", async () => {
  const { world, put } = await open();
  const { store } = world.replica;
  while (store.compactRevision < 0) {
    await put("page");
    await world.pass(200);
  }
  expect(store.currentRevision).toBeGreaterThan(30);
  expect(store.currentRevision).toBeLessThan(36);
  await world.pass(3000);
  expect(store.compactRevision).toBeLessThan(20);
});

test("live data fills the store, and deleting keys makes it writable again", async () => {
  const { world, settle, put, fill } = await open();
  await expect(fill((at) => `live/${at}`)).rejects.toThrow(EtcdErrors.noSpace.message);
  expect(world.all().length).toBeGreaterThan(35);
  const { appliedIndex } = world.replica;
  await expect(put("more")).rejects.toThrow(EtcdErrors.noSpace.message);
  expect([world.replica.appliedIndex, world.replica.alarms()]).toEqual([appliedIndex, []]);
  await settle(Promise.all([world.delete("live/", "live0"), world.put("more", value(100_000))]));
  expect(world.all()).toHaveLength(1);
});

test("a delete does not overtake a put that waits for room", async () => {
  const { world, put } = await open();
  for (let at = 0; at < 25; at++) await put("page");
  const outcomes = new Outcomes();
  const request = DeleteRangeRequest.fromPartial({ key: bytes("page") });
  proposeAll(world, outcomes, [
    putCommand("page", value(200_000)),
    [CommandField.deleteRange, DeleteRangeRequest.encode(request).finish()],
  ]);
  while (outcomes.order.length < 2) await world.pass(5);
  expect([outcomes.order, outcomes.byTicket.get(0)?.ok, world.all()]).toEqual([[0, 1], true, []]);
});

test.each(["close", "crash"] as const)(
  "recovers a store that history filled without the flag, after a %s",
  async (stop) => {
    const { world, fill } = await open({ compactsWhenFull: false });
    await expect(fill(() => "page")).rejects.toThrow(EtcdErrors.noSpace.message);
    await world.pass(100);
    expect(world.replica.alarms()).toHaveLength(1);
    await world[stop]();
    Object.assign(world.options, { compactsWhenFull: true });
    proposeAsClient(await world.open(), CommandField.put, CommandField.deleteRange);
    await fill(() => "page");
    expect(world.replica.alarms()).toEqual([]);
  },
);

test("on a disk that hangs, the held writes are bounded and time out", async () => {
  const { world, put } = await open({ maxPendingProposals: 3 });
  for (let at = 0; at < 25; at++) await put("page");
  world.stall();
  const outcomes = new Outcomes();
  proposeAll(world, outcomes, Array(4).fill(putCommand("page", value(200_000))));
  expect([...outcomes.byTicket]).toMatchObject([[3, EtcdErrors.tooManyRequests]]);
  await world.pass(31_000, 500);
  expect(outcomes.order).toEqual([3, 0, 1, 2]);
  world.resume();
  await put("page", value(200_000));
});

test("closing the member fails the writes that it holds", async () => {
  const { world, settle, put } = await open();
  for (let at = 0; at < 25; at++) await put("page");
  const held = expect(world.put("page", value(200_000))).rejects.toThrow("stopped");
  await settle(Promise.all([world.close(), held]));
});

test("a member in memory keeps its history far below the quota", async () => {
  const options = { dataDir: undefined, quotaBytes: 2 ** 31, heapBytes: 8 * quotaBytes };
  const { world, put } = await open(options);
  for (let at = 0; at < 150; at++) {
    await put("page");
    await world.pass(100, 20);
  }
  expect(world.replica.status().dbSizeInUseBytes).toBeLessThan(1.2 * quotaBytes);
});
