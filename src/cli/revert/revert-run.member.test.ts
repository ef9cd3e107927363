// Tests `portal revert` with the history of a running member, and the question of `portal del`.

import { readdir } from "node:fs/promises";
import { expect, test } from "vitest";
import { op } from "../../client/index.ts";
import { startStore } from "./testing/start-store.ts";
import { numberedKeys, undoCommand } from "./testing/store-commands.ts";

test("undoes one revision atomically, and that can be undone too", async () => {
  const { client, run, putAll, contents } = await startStore();
  const before = { changed: "old", "gone\xff": "\0\xfe", same: "1" };
  await putAll(before);
  const gone = Buffer.from("gone\xff", "latin1");
  const steps = [
    op.put("added", "x"),
    op.put("changed", "new"),
    op.delete(gone),
    op.put("same", "1"),
  ];
  await client
    .txn()
    .do(...steps)
    .commit();
  const after = await contents();
  const plan = [
    "delete added: x",
    "change changed: new -> old",
    "create gone\\xff: (binary, 2 B)",
    "1 to create, 1 to change, 1 to delete\n",
  ].join("\n");
  expect((await run("revert", "3", "--dry-run")).out).toBe(`${plan}Nothing was written.\n`);
  expect(await run("revert", "3")).toMatchObject({
    code: 1,
    err: expect.stringContaining("--yes"),
  });
  expect(await contents()).toEqual(after);
  expect(await run("revert", "3", "--yes")).toEqual({
    code: 0,
    out: `${plan}Reverted 3 keys.\nTo undo this: portal revert 4\n`,
    err: "",
  });
  expect(await contents()).toEqual(before);
  expect((await run("revert", "3", "--yes")).out).toBe(
    "0 to create, 0 to change, 0 to delete\nNothing was written.\n",
  );
  await run("revert", "4", "--yes");
  expect(await contents()).toEqual(after);
});

test("names the keys that have changed since the revision, and leaves them alone", async () => {
  const { client, run, putAll, contents } = await startStore();
  await putAll({ a: "0", b: "0", c: "0", d: "0", e: "0" });
  const steps = [op.delete({ from: "a", to: "d" }), op.put("d", "1"), op.put("e", "1")];
  await client
    .txn()
    .do(...steps)
    .commit();
  await putAll({ a: "later", b: "later", d: "later" });
  await client.delete("b");
  await client.delete("e");
  const { code, out } = await run("revert", "3", "--yes");
  expect(code).toBe(0);
  expect(out.match(/^skip .*/gm)).toEqual([..."abde"].map((key) => `skip ${key}: changed since`));
  expect(await contents()).toEqual({ a: "later", c: "0", d: "later" });
});

test("a list of revisions spares the changes between them", async () => {
  const { run, putAll, contents } = await startStore();
  await putAll({ a: "0", b: "0", c: "0" });
  for (const entries of [{ a: "1" }, { a: "2" }, { b: "theirs", c: "theirs" }, { c: "1" }])
    await putAll(entries);
  expect((await run("revert", "6", "3-4", "--yes")).out).toContain("skip c: changed since");
  expect(await contents()).toEqual({ a: "0", b: "theirs", c: "1" });
});

test("returns a prefix to a revision, or only its deleted keys", async () => {
  const { client, run, putAll, contents } = await startStore();
  const old = { "p/changed": "old", "p/gone": "old", "p/same": "old" };
  await putAll({ ...old, q: "old" });
  await putAll({ "p/added": "new", "p/changed": "new", q: "new" });
  await client.delete("p/gone");
  await run("revert", "--prefix", "p/", "--to", "2", "--deleted-only", "--yes");
  expect(await contents("p/")).toEqual({ ...old, "p/added": "new", "p/changed": "new" });
  await run("revert", "--only-key", "p/change", "--to", "2", "--yes");
  expect((await client.get("p/changed"))?.text).toBe("new");
  await run("revert", "--prefix", "p/", "--to", "2", "--yes");
  expect(await contents()).toEqual({ ...old, q: "new" });
  expect((await client.get("p/same"))?.version).toBe(1);
});

test("never overwrites a change that was made after the plan", async () => {
  const { client, ask, putAll, contents } = await startStore();
  await putAll({ a: "0", b: "0", c: "0", d: "0" });
  await client.delete({ from: "a", to: "d" });
  await putAll({ d: "1", e: "1" });
  const command = ["revert", "--prefix", "", "--to", "2"];
  expect((await ask(command, async () => "n")).code).toBe(1);
  expect(await contents()).toEqual({ d: "1", e: "1" });
  const { code, out } = await ask(command, async () => {
    await putAll({ a: "theirs", b: "theirs", d: "theirs", e: "theirs" });
    await client.delete("b");
    return "y";
  });
  expect(code).toBe(1);
  expect(out.match(/(?<=^skip ).(?=: changed after the plan)/gm)?.sort()).toEqual([..."abde"]);
  expect(await contents()).toEqual({ a: "theirs", c: "0", d: "theirs", e: "theirs" });
});

test("a leased key returns with its lease or not at all", async () => {
  const { client, ask } = await startStore();
  const grant = async (key: string) => {
    const lease = await client.leases.grant({ ttlMs: 600_000 });
    await client.put(key, "x", { lease: lease.id });
    return lease;
  };
  const [alive, ended, ending] = [
    await grant("alive"),
    await grant("ended"),
    await grant("ending"),
  ];
  const { revision } = await client.delete({ prefix: "" });
  await ended.revoke();
  const { out } = await ask(["revert", String(revision)], () => ending.revoke().then(() => "y"));
  expect(out).toContain("skip ended: its lease has ended");
  expect(out).toContain("skip ending: its lease has ended");
  const { kvs } = await client.getAll({ prefix: "" });
  expect(kvs.map(({ keyText, lease }) => [keyText, lease])).toEqual([["alive", alive.id]]);
});

test("a compaction after the plan does not stop a large revert, which leaves no file behind", async () => {
  const { client, ask, run, compact, folder } = await startStore();
  const bigValue = (at: number) => Buffer.alloc(700_000, at);
  for (let at = 0; at < 10; at++) await client.put(`big/${at}`, bigValue(at));
  const { revision } = await client.delete({ prefix: "big/" });
  const { code } = await ask(["revert", String(revision), "--temp-dir", folder], async () => {
    expect(await readdir(folder)).toHaveLength(1);
    return compact().then(() => "y");
  });
  expect(code).toBe(0);
  for (let at = 0; at < 10; at++)
    expect(bigValue(at).equals((await client.get(`big/${at}`))?.value ?? Buffer.of())).toBe(true);
  expect(await readdir(folder)).toEqual([]);
  expect((await run("revert", String(revision))).err).toMatch(/has been compacted[\s\S]*--from/);
});

test.each([
  ["/registry/", [], "4-6"],
  ["/other/", [], "4"],
  ["/other/", ["--one-by-one"], "4-6"],
])("under %s with %j, it writes the revisions %s", async (prefix, flags, revisions) => {
  const { client, run, putAll } = await startStore();
  await putAll(numberedKeys(prefix, 3));
  await client.delete({ prefix });
  const { out } = await run("revert", "3", "--yes", ...flags);
  expect(undoCommand(out)).toEqual(["revert", revisions]);
});

test("adapts to the server's limits, and skips only a value that no transaction can hold", async () => {
  const { client, run, contents } = await startStore({
    "max-txn-ops": "10",
    "max-request-bytes": "5000",
  });
  const keys = { ...numberedKeys("k/", 60), "k/a": "a".repeat(3_000), "k/b": "b".repeat(3_000) };
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  await client.put(`k/${"c".repeat(1_000)}`, "c".repeat(3_500));
  const { revision } = await client.delete({ prefix: "k/" });
  const { code, out } = await run("revert", String(revision), "--yes");
  expect(code).toBe(1);
  expect(out).toMatch(/^skip k\/c+: too large/m);
  expect(await contents()).toEqual(keys);
  await run(...undoCommand(out), "--yes");
  expect(await contents()).toEqual({});
});

test("needs permissions only for its keys, and continues after a run that has stopped halfway", async () => {
  const { client, run, putAll } = await startStore();
  await putAll({ ...numberedKeys("p/a/", 200), "p/b": "x" });
  const revision = String((await client.delete({ prefix: "p/" })).revision);
  for (const line of [
    "user add root:pw",
    "user grant-role root root",
    "user add ann:pw",
    "role add app",
    "role grant-permission app read p/ --prefix",
    "role grant-permission app readwrite p/a/ --prefix",
    "user grant-role ann app",
    "auth enable",
  ])
    expect((await run(...line.split(" "))).code).toBe(0);
  const command = ["revert", revision, "--yes", "--user=ann:pw"];
  expect((await run(...command)).err).toMatch(/permission denied[\s\S]*pass --prefix/);
  expect((await run("history", "p/b", "--user=ann:pw")).out).toContain(`${revision} delete p/b`);
  const stopped = await run(...command, "--prefix", "p/");
  expect(stopped).toMatchObject({ code: 1, err: expect.stringContaining("permission denied") });
  expect(stopped.err).toMatch(/"p\/b".*\n.*as a user who may write that key/);
  // The same command would stop at the same key.
  expect(stopped.out).toContain("Reverted 200 keys.\nDid not write 1 key.\n");
  const { out } = await run("revert", revision, "--yes", "--user=root:pw");
  expect(out).toContain("1 to create, 0 to change, 0 to delete\nReverted 1 key.");
});

test("refuses unclear arguments and revisions that it cannot undo", async () => {
  const { client, run } = await startStore();
  await client.put("a", "1");
  for (const [line, code, message] of [
    ["", 128, "needs a revision"],
    ["app/", 128, "is not a revision"],
    ["5-3", 128, "is not a revision"],
    ["1", 128, "has no changes"],
    ["2 --to 1", 128, "choose one"],
    ["2 --deleted-only", 128, "pass --to 1"],
    ["--to 1", 128, "--prefix or --only-key"],
    ["--to 0 --prefix a", 128, "neither a revision nor a time"],
    ["--to 2026-11-21 --prefix a", 128, "needs --from"],
    ["3", 1, "current revision is 2"],
    ["--to 3 --prefix a", 1, "current revision is 2"],
    ["2 --prefix b", 1, 'did not change any key under "b"'],
  ] as const) {
    const result = await run("revert", "--yes", ...line.split(" ").filter(Boolean));
    expect(result, line).toMatchObject({ code, err: expect.stringContaining(message) });
  }
});

test("`del` asks before it deletes a range on a terminal, unless it is etcdctl or has --range", async () => {
  const { ask, putAll, contents } = await startStore();
  const keys = { a: "1", aa: "1", ab: "1", b: "1" };
  await putAll(keys);
  const declined = await ask(["del", "a", "b"], async () => "");
  expect(declined).toMatchObject({ code: 1, err: expect.stringContaining("deletes 3 keys") });
  expect(await contents()).toEqual(keys);
  expect(await ask(["del", "a", "aa"], async () => "y")).toMatchObject({ code: 0, out: "1\n" });
  const no = async () => "n";
  expect(await ask(["del", "a", "ab", "--range"], no)).toEqual({ code: 0, out: "1\n", err: "" });
  const { err } = await ask(["del", "a", "b"], no, { isEtcdTool: true });
  expect(err).toContain("within next 2 seconds");
  expect(await contents()).toEqual({ b: "1" });
});

test("shows the lease of a key that it would delete, such as a held lock", async () => {
  const { client, run } = await startStore();
  const { id } = await client.leases.grant({ ttlMs: 600_000 });
  await client.put("p/lock", "holder", { lease: id });
  const { out } = await run("revert", "--prefix=p/", "--to=1", "--dry-run");
  expect(out).toMatch(new RegExp(`^delete p/lock \\(lease 0*${id.toString(16)}\\): holder$`, "m"));
});
