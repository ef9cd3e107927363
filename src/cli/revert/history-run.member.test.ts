// Tests `portal history` against a member.

import { expect, test } from "vitest";
import { startStore } from "./testing/start-store.ts";

test("lists the changes of a key or prefix and exits, also if later revisions concern other keys", async () => {
  const { client, run } = await startStore();
  expect(await run("history", "a/1")).toMatchObject({
    code: 0,
    out: "",
    err: expect.stringContaining("no changes"),
  });
  await client.put("a/1", "one");
  await client.put(Buffer.from("a/\xff\x1b", "latin1"), Buffer.of(0, 1, 2));
  await client.put("a/1", "two\x1b[2J");
  await client.delete({ prefix: "a/" });
  await client.put("b", "");
  expect((await run("history", "a/1")).out).toBe(
    "2 put a/1: one\n4 put a/1: two\\x1b[2J\n5 delete a/1\n",
  );
  expect((await run("history", "a/\\xff\\x1b")).out).toBe(
    "3 put a/\\xff\\x1b: (binary, 3 B)\n5 delete a/\\xff\\x1b\n",
  );
  const { out } = await run("history", "--prefix", "", "--rev", "5", "-w", "json");
  expect(
    out
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line)),
  ).toEqual([
    { revision: 5, type: "delete", key: "a/1" },
    { revision: 5, type: "delete", key: "a/\\xff\\x1b" },
    { revision: 6, type: "put", key: "b", version: 1, bytes: 0, preview: "(empty)" },
  ]);
  expect((await run("history", "b", "--rev", "7")).err).toContain("current revision is 6");
});

test("shows differences, and the version that a compaction has kept", async () => {
  const { client, run, compact } = await startStore();
  await client.put("k", "a\nb");
  await client.put("k", "a\nc\x07");
  expect((await run("history", "k", "--diff")).out).toBe(
    "2 put k\n  +a\n  +b\n3 put k\n   a\n  -b\n  +c\\x07\n",
  );
  await compact();
  await client.put("k", "d");
  await client.delete("k");
  const { out, err } = await run("history", "k", "--diff");
  expect(err).toContain("the history before revision 4 is compacted");
  expect(out.split("\n")).toEqual([
    ...["3 put k", "  (the previous value is compacted)", "  +a", "  +c\\x07"],
    ...["5 put k", "  -a", "  -c\\x07", "  +d"],
    ...["6 delete k", "  -d", ""],
  ]);
  await client.kv.compact(5);
  expect(await run("history", "k", "--diff", "--rev", "5")).toMatchObject({
    code: 0,
    out: "5 put k\n  (the previous value is compacted)\n  +d\n6 delete k\n  -d\n",
  });
});

test("hides secrets in previews and differences until they are requested", async () => {
  const { client, run } = await startStore();
  await client.put("db/password", "hunter1");
  await client.put("db/port", "5432");
  for (const flags of [[], ["--diff"], ["--diff", "-w", "json"]]) {
    const { out } = await run("history", "--prefix", "db/", ...flags);
    expect(out).toContain("5432");
    expect(out).not.toContain("hunter1");
  }
  expect((await run("history", "db/password", "--show-secrets")).out).toContain("hunter1");
});

test("lists every change once if the history needs several pages", async () => {
  const { client, run } = await startStore();
  const key = "k".repeat(1_000_000);
  for (let count = 0; count < 40; count++) await client.put(key, String(count));
  const { out } = await run("history", "--prefix", "k");
  const revisions = out
    .trimEnd()
    .split("\n")
    .map((line) => Number.parseInt(line, 10));
  expect(revisions).toEqual(Array.from({ length: 40 }, (_, at) => at + 2));
});
