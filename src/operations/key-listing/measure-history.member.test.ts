// Tests the measurement of history against a model, and through compactions and failures.

import { expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../base/random.ts";
import { Status } from "../../base/status.ts";
import { Client, PortalError } from "../../client/index.ts";
import { AuthFixture } from "../../store/server/testing/auth-fixture.ts";
import { KeyWalk } from "./key-walk.ts";
import { folderMark, type HistoryOptions, measureHistory } from "./measure-history.ts";

/** Makes 200 random changes, and returns the history that each has added. */
async function start() {
  const fixture = await AuthFixture.start();
  onTestFinished(() => fixture.close());
  const client = new Client({ endpoints: fixture.url });
  onTestFinished(() => client.close());
  const random = new Random(1);
  const sizes = new Map<string, number>();
  const changes: { revision: number; name: string; bytes: number }[] = [];
  for (let revision = 2; revision < 202; revision++) {
    const key = random.pick(["p/a/1", "p/a/2", "p/b/", "p/b", "p/c", "other"]);
    const size = sizes.has(key) && random.chance(0.3) ? undefined : random.below(100);
    await (size === undefined ? client.delete(key) : client.put(key, Buffer.alloc(size)));
    const bytes = (sizes.get(key) ?? 0) + (size === undefined ? key.length : 0);
    if (size === undefined) sizes.delete(key);
    else sizes.set(key, key.length + size);
    const name = key.replace(/^(p\/.\/).*/, `$1${folderMark}`);
    if (bytes > 0 && key !== "other") changes.push({ revision, name, bytes });
  }
  const sumsAfter = (compacted: number) => {
    const sums = new Map<string, number>();
    for (const { revision, name, bytes } of changes)
      if (revision > compacted) sums.set(name, (sums.get(name) ?? 0) + bytes);
    return sums;
  };
  const measure = (options: Partial<HistoryOptions> = {}) =>
    measureHistory(client, new KeyWalk({ prefix: Buffer.from("p/") }, client), {
      separator: Buffer.from("/"),
      timeoutMs: 60_000,
      ...options,
    });
  /** Replaces the watch of the third window. */
  const atThirdWatch = (replace: (watch: () => unknown) => unknown) => {
    const watch = client.watch.bind(client);
    const spy = vi.spyOn(client, "watch").mockImplementation((...args) => {
      if (spy.mock.calls.length !== 3) return watch(...args);
      return replace(() => watch(...args)) as never;
    });
  };
  return { client, sumsAfter, measure, atThirdWatch };
}

test("counts each earlier value and deletion once, back to the compaction or the limit", async () => {
  const { client, sumsAfter, measure } = await start();
  expect(await measure()).toMatchObject({ entries: sumsAfter(0), stoppedBy: undefined });
  const limited = { entries: sumsAfter(151), revisions: 50, stoppedBy: "revisions" };
  expect(await measure({ maxRevisions: 50 })).toMatchObject(limited);
  const bounded = await measure({ maxSums: 2 });
  expect(bounded.entries.size).toBeLessThanOrEqual(2);
  expect(bounded.bytes).toBe([...sumsAfter(0).values()].reduce((sum, bytes) => sum + bytes));
  // Revision 138 is the first of a window.
  for (const revision of [20, 138, 200, 201]) {
    await client.kv.compact(revision);
    expect(await measure()).toMatchObject({ entries: sumsAfter(revision), stoppedBy: undefined });
  }
});

test("forgets the history that is compacted during the replay", async () => {
  const { client, sumsAfter, measure, atThirdWatch } = await start();
  atThirdWatch((watch) => ({
    async *batches() {
      await client.kv.compact(180);
      yield* (watch() as ReturnType<Client["watch"]>).batches();
    },
  }));
  expect(await measure()).toMatchObject({ entries: sumsAfter(180), stoppedBy: undefined });
});

test("returns the newest history if the replay fails or hangs", async () => {
  const { client, sumsAfter, measure, atThirdWatch } = await start();
  const error = new PortalError(Status.RESOURCE_EXHAUSTED, "too many watches");
  atThirdWatch(() => {
    throw error;
  });
  expect(await measure()).toMatchObject({
    entries: sumsAfter(137),
    revisions: 64,
    stoppedBy: error,
  });
  // Without progress notifications, a replay cannot know that it has seen the last revision.
  await client.put("other", "");
  vi.spyOn(client, "requestWatchProgress").mockImplementation(() => {});
  expect(await measure({ timeoutMs: 50 })).toMatchObject({ revisions: 0, stoppedBy: "time" });
});
