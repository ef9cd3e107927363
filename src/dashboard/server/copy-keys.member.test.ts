import { afterAll, beforeAll, expect, test } from "vitest";
import type { Client } from "../../client/index.ts";
import type { CopyPreview, CopyRequest } from "../api.ts";
import { isStoreShared, startTestDashboard, type TestDashboard } from "../testing/dashboard.ts";
import { copyKeys } from "./copy-keys.ts";

let dashboard: TestDashboard;
let client: Client;
let root: string;
beforeAll(async () => {
  dashboard = await startTestDashboard();
  ({ client, prefix: root } = dashboard);
});
afterAll(() => dashboard[Symbol.asyncDispose]());

async function copy(from: string, to: string, options: Partial<CopyRequest> = {}, on = dashboard) {
  const body = { from: on.prefix + from, to: on.prefix + to, isPrefix: from.endsWith("/") };
  return (await on.request("POST", "/api/copy", { ...body, ...options })).body;
}

async function preview(from: string, to: string) {
  const query = new URLSearchParams({ from: root + from, to: root + to, isPrefix: "true" });
  return (await dashboard.request("GET", `/api/copy?${query}`)).body as CopyPreview;
}

async function contents(prefix: string): Promise<Record<string, string>> {
  const { kvs } = await client.getAll({ prefix: root + prefix });
  const start = root.length + prefix.length;
  return Object.fromEntries(
    kvs.map((kv) => [Buffer.from(kv.key).toString().slice(start), kv.text]),
  );
}

const numbered = (prefix: string, count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`${prefix}${1000 + n}`, `v${n}`]));

/** Renames a prefix, and calls `interfere` after the revision of each batch has been fixed. */
function renameDuring(from: string, to: string, interfere: (read: number) => Promise<unknown>) {
  const other = client.as("");
  let reads = 0;
  other.getAll = async (selector, options) => {
    const result = await client.getAll(selector, options);
    if (options?.limit === 126) await interfere(++reads);
    return result;
  };
  const paths = { from: Buffer.from(root + from), to: Buffer.from(root + to), isPrefix: true };
  return copyKeys(other, { ...paths, deleteSource: true, allowBatches: true });
}

test("renames one key with its lease, and copies it with or without the lease", async () => {
  const lease = await client.lease(600, { keepAlive: false });
  await client.put(`${root}one/a`, "1", { lease });
  await client.put(`${root}one/ab`, "2");
  await copy("one/a", "one/b", { deleteSource: true });
  await copy("one/b", "one/b.leased");
  await copy("one/b", "one/b.kept", { dropLeases: true });
  expect(await contents("one/")).toEqual({ ab: "2", b: "1", "b.leased": "1", "b.kept": "1" });
  await lease.revoke();
  expect(await contents("one/")).toEqual({ ab: "2", "b.kept": "1" });
});

test("renames as many keys as one transaction allows in one revision", async () => {
  await dashboard.putAll(numbered("full/a/", 126));
  expect(await preview("full/a/", "full/b/")).toMatchObject({ fitsOneTransaction: true });
  const reply = await copy("full/a/", "full/b/", { deleteSource: true });
  expect(reply).toMatchObject({ count: 126, transactions: 1 });
  expect(await contents("full/")).toEqual(numbered("b/", 126));
});

test("uses several transactions only with consent", async () => {
  await dashboard.putAll(numbered("many/a/", 300));
  for (const name of ["x", "y"]) await client.put(`${root}many/a/${name}`, name.repeat(900_000));
  const before = await contents("many/a/");
  expect(await preview("many/a/", "many/b/")).toMatchObject({ fitsOneTransaction: false });
  expect(await copy("many/a/", "many/b/")).toMatchObject({ code: "not-atomic" });
  expect(await contents("many/b/")).toEqual({});
  const reply = await copy("many/a/", "many/b/", { allowBatches: true, deleteSource: true });
  expect(reply).toMatchObject({ count: 302, transactions: 4 });
  expect([await contents("many/a/"), await contents("many/b/")]).toEqual([{}, before]);
});

test.skipIf(isStoreShared)("adapts to a store with a lower limit", async () => {
  await using small = await startTestDashboard({ "max-txn-ops": "8" });
  for (const key of Object.keys(numbered("a/", 20))) await small.client.put(small.prefix + key, "");
  expect(await copy("a/", "b/", {}, small)).toMatchObject({ code: "not-atomic" });
  expect(await copy("a/", "b/", { allowBatches: true }, small)).toMatchObject({ count: 20 });
});

test("overwrites only the keys that the user has seen in the preview", async () => {
  await dashboard.putAll({
    "over/a/1": "new",
    "over/a/3": "new",
    "over/b/2": "x",
    "over/b/3": "x",
  });
  expect(await copy("over/a/", "over/b/")).toMatchObject({ code: "exists" });
  const seen = await preview("over/a/", "over/b/");
  expect(seen).toMatchObject({ count: 2, existing: 1, existingKeys: [`${root}over/b/3`] });
  const { revision } = await client.put(`${root}over/b/3`, "later");
  const stale = await copy("over/a/", "over/b/", { overwriteUpTo: seen.revision });
  expect(stale).toMatchObject({ code: "exists" });
  expect(await contents("over/b/")).toEqual({ 2: "x", 3: "later" });
  await copy("over/a/", "over/b/", { overwriteUpTo: revision });
  expect(await contents("over/b/")).toEqual({ 1: "new", 2: "x", 3: "new" });
});

test("refuses a destination inside the source, and moves keys up a level", async () => {
  await dashboard.putAll({ "nest/a/1": "1" });
  expect(await copy("nest/a/", "nest/a/")).toMatchObject({ code: "invalid" });
  expect(await copy("nest/a/", "nest/a/b/")).toMatchObject({ code: "invalid" });
  expect(await copy("nest/none/", "nest/b/")).toMatchObject({ code: "not-found" });
  await copy("nest/a/", "nest/", { deleteSource: true });
  expect(await contents("nest/")).toEqual({ 1: "1" });
});

test("refuses a copy whose new names would take too much memory", async () => {
  await dashboard.putAll(numbered("long/a/", 1_200));
  const reply = await copy("long/a/", `long/${"b".repeat(60_000)}/`, { allowBatches: true });
  expect(reply).toMatchObject({ code: "too-many" });
});

test("takes concurrent changes, additions and deletions in the source into account", async () => {
  await dashboard.putAll({ "race/a/changed": "old", "race/a/deleted": "old" });
  const steps = [
    () => client.put(`${root}race/a/changed`, "new"),
    () => client.put(`${root}race/a/added`, "new"),
    () => client.delete(`${root}race/a/deleted`),
  ];
  for (const [index, step] of steps.entries()) {
    await renameDuring("race/a/", "race/b/", async (read) => read === 1 && step());
    expect(await contents("race/")).toEqual({
      "b/changed": "new",
      ...(index > 0 && { "b/added": "new" }),
      ...(index < 2 && { "b/deleted": "old" }),
    });
    await copy("race/b/", "race/a/", { deleteSource: true });
  }
  const busy = renameDuring("race/a/", "race/b/", () => client.put(`${root}race/a/changed`, "x"));
  await expect(busy).rejects.toMatchObject({ reply: { code: "changed" } });
});

test("stops without losing a key when a destination appears between two batches", async () => {
  await dashboard.putAll(numbered("half/a/", 130));
  const rename = renameDuring("half/a/", "half/b/", async (read) => {
    if (read === 2) await client.put(`${root}half/b/1129`, "theirs");
  });
  await expect(rename).rejects.toThrow(/Stopped after renaming 126 keys.*1129 already exists/);
  expect(Object.keys(await contents("half/a/"))).toEqual(["1126", "1127", "1128", "1129"]);
  expect(await contents("half/b/")).toEqual({ ...numbered("", 126), 1129: "theirs" });
});
