// Tests a member in the middle of a long command: what readers see, and the effects of a crash, a
// shutdown or a full disk.

import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { bytes, MemberWorld, turns } from "../testing/member-world.ts";
import { AppliedPoll } from "./applied-poll.ts";

const keys = 40;
let world: MemberWorld;

beforeEach(async () => {
  world = new MemberWorld(1, { stepKeys: 4, applyPauseMs: 50, flushDelayMs: 0 });
  await world.open();
  await world.grant(7n, 600);
  await Promise.all(
    Array.from({ length: keys }, (_, i) => world.put(`k/${i}`, "v", { lease: 7n })),
  );
});

afterEach(() => world.close());

const prefix = { key: bytes("k/"), rangeEnd: bytes("k0"), prevKv: true };
const commands: [string, () => Promise<unknown>][] = [
  ["a delete", () => world.delete("k/", "k0")],
  ["the end of a lease", () => world.revoke(7n)],
  [
    "a transaction",
    () => world.txn({ success: [{ request: { $case: "requestDeleteRange", value: prefix } }] }),
  ],
];

async function whilePaused(look: () => void = () => {}): Promise<void> {
  for (let slices = 0; world.replica.store.openTxn; slices++) {
    expect(slices).toBeLessThan(2 * keys);
    look();
    await world.pass(50);
  }
  await world.pass(500, 50);
}

describe.each(commands)("%s of many keys", (_, command) => {
  async function begin(): Promise<{ readonly done: Promise<unknown> }> {
    const done = command();
    while (!world.replica.store.openTxn) await turns(1);
    await world.pass(200, 50);
    expect(world.replica.store.openTxn?.changes?.length).toBeGreaterThan(0);
    return { done };
  }

  test("becomes visible atomically and before later writes", async () => {
    const before = world.all();
    const { revision } = world.replica.header();
    const { done } = await begin();
    const later = world.put("k/39", "later");
    await whilePaused(() => {
      expect([world.replica.canReadNow(), world.replica.lessor.has(7n)]).toEqual([true, true]);
      expect(world.all()).toEqual(before);
    });
    await done;
    expect((await later).header?.revision).toBe(revision + 2);
    expect(world.all()).toMatchObject([{ key: "k/39", value: "later" }]);
  });

  test("holds back its last step for a limited time while a slower member has readers", async () => {
    const slower = vi.spyOn(AppliedPoll.prototype, "hasReadersBefore").mockReturnValue(true);
    onTestFinished(() => slower.mockRestore());
    const { done } = await begin();
    while (!world.replica.store.hasPreparedEvents) await world.pass(50);
    await world.pass(500, 50);
    expect(world.all()).toHaveLength(keys);
    await world.pass(600, 50);
    expect(world.all()).toEqual([]);
    await done;
  });

  test("is applied exactly once after a crash in the middle", async () => {
    const { revision } = world.replica.header();
    await begin();
    await world.reopen();
    expect([world.all(), world.replica.header().revision]).toEqual([[], revision + 1]);
  });

  test("is fully included in a snapshot that is requested in the middle", async () => {
    const { revision } = world.replica.header();
    await begin();
    const opening = world.replica.openSnapshot(new AbortController().signal);
    await whilePaused();
    const snapshot = await opening;
    expect(snapshot.revision).toBe(revision + 1);
    await snapshot.close();
  });

  test("succeeds although a later write finds the disk full", async () => {
    const { done } = await begin();
    world.disk.capacityBytes = 0;
    const refused = expect(world.put("later", "v".repeat(900_000))).rejects.toThrow(
      "space exceeded",
    );
    await whilePaused();
    await world.pass(1000);
    await Promise.all([done, refused]);
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
  });

  test("is answered before the member closes", async () => {
    const { done } = await begin();
    const closed = world.replica.close();
    await whilePaused();
    await Promise.all([done, closed]);
    expect(world.all()).toEqual([]);
  });
});
