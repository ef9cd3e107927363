import { describe, expect, test } from "vitest";
import { Random } from "../../../base/random.ts";
import { MemberWorld, putCommand, turns } from "../testing/member-world.ts";
import { RepairCluster } from "../testing/repair-cluster.ts";
import { Pauses, pauseCauses } from "./pauses.ts";

describe("the record", () => {
  test("gives each millisecond to the innermost cause, in any order of reports", () => {
    const pauses = new Pauses();
    pauses.record("wal-sync", 110, 200);
    pauses.record("peer", 100, 230);
    pauses.record("gc", 120, 190);
    expect(pauses.explain(95, 230)).toEqual({
      cause: "gc",
      during: "none",
      parts: [
        ["gc", 70],
        ["peer", 40],
        ["wal-sync", 20],
        ["other", 5],
      ],
    });
  });

  test("does not blame a short pause for a long call, such as one that waited for a lock", () => {
    const pauses = new Pauses();
    pauses.record("gc", 100, 130);
    expect(pauses.explain(0, 5000).cause).toBe("other");
  });

  test("notes a background job beside the cause, and never as the cause", () => {
    const pauses = new Pauses();
    pauses.backgroundJob = () => "flush";
    pauses.record("wal-sync", 100, 200);
    expect(pauses.explain(100, 200)).toMatchObject({ cause: "wal-sync", during: "flush" });
    expect(pauses.explain(200, 300)).toMatchObject({ cause: "other", during: "none" });
  });

  test("forgets pauses when the ring wraps", () => {
    const pauses = new Pauses();
    pauses.record("gc", 100, 200);
    pauses.record("peer", 32_768 + 190, 32_768 + 200);
    expect(pauses.explain(32_768 + 100, 32_768 + 200).parts).toEqual([
      ["other", 90],
      ["peer", 10],
    ]);
    expect(pauses.explain(100, 200).parts).toEqual([["other", 100]]);
  });

  test("never lowers a total that it has reported", () => {
    const pauses = new Pauses();
    pauses.record("peer", 0, 100);
    expect(pauses.totalMs("peer")).toBe(100);
    pauses.record("gc", 0, 60);
    pauses.record("peer", 200, 280);
    expect([pauses.totalMs("peer"), pauses.totalMs("gc")]).toEqual([120, 60]);
  });

  test("agrees with a list of all periods (seed 1)", () => {
    const [pauses, random, innermost] = [new Pauses(), new Random(1), new Map<number, number>()];
    for (let nowMs = 1000; nowMs < 200_000; nowMs += random.below(300)) {
      const [index, startMs] = [random.below(pauseCauses.length), nowMs - 5 - random.below(400)];
      pauses.record(pauseCauses[index]!, startMs, nowMs);
      for (let at = startMs; at < nowMs; at++)
        innermost.set(at, Math.max(index, innermost.get(at) ?? 0));
      for (let queries = random.below(4); queries > 0; queries--) {
        const [from, length] = [nowMs - random.below(300), random.below(200)];
        const expected: Record<string, number> = {};
        for (let at = from; at < from + length; at++) {
          const cause = pauseCauses[innermost.get(at) ?? -1] ?? "other";
          expected[cause] = (expected[cause] ?? 0) + 1;
        }
        expect(Object.fromEntries(pauses.explain(from, from + length).parts)).toEqual(expected);
      }
    }
    const all = [...innermost.values()];
    expect(pauseCauses.map((cause) => pauses.totalMs(cause))).toEqual(
      pauseCauses.map((_, index) => all.filter((one) => one === index).length),
    );
  });
});

describe("a member", () => {
  test("records a WAL write while it hangs, and nothing while it is idle", async () => {
    const world = new MemberWorld();
    const { pauses } = (await world.open()).metrics;
    await world.pass(1000);
    expect(pauses.explain(0, world.clock.now()).parts).toEqual([["other", world.clock.now()]]);
    const startMs = world.clock.now();
    world.stall();
    const put = world.put("key", "value");
    await turns(3);
    await world.pass(500);
    expect(pauses.explain(startMs, world.clock.now()).parts).toEqual([["wal-sync", 500]]);
    world.resume();
    await put;
    expect(pauses.totalMs("wal-sync")).toBe(500);
    await world.close();
  });

  test("records the time for which a backlog waits for a flush", async () => {
    const world = new MemberWorld(1, { heapBytes: 1024 * 1024 });
    const { metrics, store } = await world.open();
    world.database.commitDelayTurns = 200;
    while (!store.isBacklogged) await world.put(`key${store.currentRevision}`, "v".repeat(500_000));
    const startMs = world.clock.now();
    const put = world.put("last", "value");
    await turns(6);
    await world.pass(50, 5);
    expect(metrics.pauses.explain(startMs, world.clock.now()).cause).toBe("flush");
    await world.pass(500, 5);
    await put;
    await world.close();
  });

  test.each(["write", "read"])("records the time for which a %s waits for peers", async (kind) => {
    const cluster = new RepairCluster();
    const [leader, ...followers] = await cluster.start();
    for (const follower of followers) follower.isCut = true;
    const { replica } = leader;
    const startMs = cluster.clock.now();
    const request =
      kind === "read" ? replica.readIndexAsync() : replica.proposeAsync(...putCommand("k", "v"));
    await cluster.pass(400);
    expect(replica.metrics.pauses.explain(startMs, cluster.clock.now()).cause).toBe("peer");
    for (const follower of followers) follower.isCut = false;
    await cluster.run<unknown>(request);
  });
});
