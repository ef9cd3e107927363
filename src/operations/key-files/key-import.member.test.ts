import fc from "fast-check";
import { afterAll, expect, test, vi } from "vitest";
import { latin1 } from "../../base/bytes.ts";
import { Status } from "../../base/status.ts";
import { Client, op, PortalError } from "../../client/index.ts";
import { Txn } from "../../client/kv/txn.ts";
import { Portal } from "../../portal.ts";
import { type ExportOptions, exportKeys } from "./export-keys.ts";
import { describePlan, describeResult } from "./import-report.ts";
import { type KeyFile, parseKeyFile } from "./key-file.ts";
import { applyImport, type ImportOptions, planImport } from "./key-import.ts";
import { StoreTarget } from "./store-target.ts";

const portal = await Portal.start({ memory: true });
const { client } = portal;
const target = new StoreTarget(client);
afterAll(() => portal.close());

async function exportText(prefix: string, options: ExportOptions = {}, from = client) {
  let text = "";
  for await (const chunk of exportKeys(from, Buffer.from(prefix), options)) text += chunk.text;
  return text;
}

function fileOf(pairs: Record<string, string>): KeyFile {
  const keys = Object.entries(pairs).map(([key, value]) => ({ key, value }));
  return parse(JSON.stringify({ format: "portal-keys", version: 1, keys }));
}

const parse = (text: string) => parseKeyFile(Buffer.from(text), "keys.json");
const numbered = (prefix: string, count: number, value = "v") =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => [prefix + String(at).padStart(4, "0"), value]),
  );

async function importFile(file: KeyFile, options: ImportOptions = {}, to = target) {
  return applyImport(to, await planImport(to, file, options));
}

async function contents(prefix: string, from = client) {
  const { kvs } = await from.getAll({ prefix });
  return kvs.map(({ key, value }) => [latin1(key).slice(prefix.length), latin1(value)]);
}

test("any keys and values survive an export and an import under another prefix", async () => {
  const tricky = fc.constantFrom("\uFEFF", "\u2028\uFEFF", "\r\n", "\\", '"', "\u202e", "\u009b");
  const text = fc.array(fc.oneof(tricky, fc.string({ unit: "binary", maxLength: 3 })));
  const bytes = fc.oneof(
    fc.uint8Array(),
    text.map((parts) => Buffer.from(parts.join(""))),
  );
  let run = 0;
  const pairs = fc.array(fc.tuple(bytes, bytes));
  const property = fc.asyncProperty(pairs, fc.boolean(), async (pairs, isAsciiOnly) => {
    const [from, to] = [`from${++run}/`, `to${run}/`];
    for (const [key, value] of pairs) {
      await client.put(Buffer.concat([Buffer.from(from), key]), value);
    }
    const exported = await exportText(from, { isAsciiOnly });
    expect(exported).not.toMatch(isAsciiOnly ? /[^\n -~]/ : /[^\P{C}\n]/u);
    await importFile(parse(exported), { destinationPrefix: to });
    expect(await contents(to)).toEqual(await contents(from));
  });
  await fc.assert(property, { numRuns: 30 });
});

test("an export reads every page at one revision", async () => {
  await importFile(fileOf(numbered("paged/", 700)));
  const chunks: string[] = [];
  for await (const { text } of exportKeys(client, Buffer.from("paged/"))) {
    chunks.push(text);
    await client.txn().do(op.put("paged/0698", "late"), op.delete("paged/0699")).commit();
  }
  expect(chunks.length).toBeGreaterThan(1);
  expect(parse(chunks.join("")).entries.map(({ value }) => value)).toEqual(Array(700).fill("v"));
});

test("an export shrinks a page that exceeds the client's message limit", async () => {
  await importFile(fileOf(numbered("wide/", 40, "x".repeat(10_000))));
  await using small = new Client({ endpoints: portal.endpoints, maxReceiveMessageBytes: 100_000 });
  expect(parse(await exportText("wide/", {}, small)).entries).toHaveLength(40);
});

test("an export splits a page of large values into chunks", async () => {
  await importFile(fileOf(numbered("large/", 5, "x".repeat(600_000))));
  const [texts, counts]: [string[], number[]] = [[], []];
  for await (const { text, kvs } of exportKeys(client, Buffer.from("large/"))) {
    texts.push(text);
    counts.push(kvs.length);
  }
  expect(counts).toEqual([2, 2, 1]);
  expect(parse(texts.join("")).entries).toHaveLength(5);
});

test("a plan classifies every key and writes nothing", async () => {
  const lease = await client.leases.grant(600_000);
  await importFile(fileOf({ "plan/same": "1", "plan/other": "1", "plan/gone": "1" }));
  await client.put("plan/lock", "1", { lease });
  const file = parse(await exportText("plan/"));
  await client.delete({ from: "plan/gone", to: "plan/m" });
  const { revision } = await client.put("plan/other", "2", { lease });

  const plan = await planImport(target, file, {});
  expect(describePlan(plan)).toBe("1 to create, 1 to change, 1 identical, 1 leased and skipped");
  expect(plan.writes[1]).toMatchObject({ difference: { before: "2", after: "1" } });
  const kept = await planImport(target, file, { keepsExisting: true, prefix: "plan/o" });
  expect(kept).toMatchObject({ writes: [], counts: { kept: 1, outside: 3 } });
  const since = await planImport(target, file, { unchangedSince: revision - 1 });
  expect(since).toMatchObject({ conflicts: ["plan/other"], revision });
  await expect(planImport(target, file, { prefix: "x" })).rejects.toThrow("No key in the file");
  await expect(
    planImport(target, file, { prefix: "plan/same", destinationPrefix: "" }),
  ).rejects.toThrow("would be empty");

  await importFile(file, { includesLeased: true });
  expect(await client.get("plan/lock")).toMatchObject({ lease: 0n });
  expect(await client.get("plan/other")).toMatchObject({ lease: lease.id, version: 3 });
});

test("an import keeps the keys that its file lacks", async () => {
  for (const key of ["a", "c"]) await client.put(`keep/${key}`, "old");
  const file = parse(await exportText("keep/"));
  for (const key of ["a", "a/1", "b", "c"]) await client.put(`keep/${key}`, "new");
  await importFile(file, { prefix: "keep/" });
  const stored = Object.fromEntries(await contents("keep/"));
  expect(stored).toEqual({ a: "old", "a/1": "new", b: "new", c: "old" });
});

test("keys that were changed, created or deleted after the preview are left alone", async () => {
  await importFile(fileOf({ "race/changed": "old", "race/deleted": "old", "race/quiet": "old" }));
  const names = ["changed", "created", "deleted", "quiet"];
  const file = fileOf(Object.fromEntries(names.map((name) => [`race/${name}`, "file"])));
  const plan = await planImport(target, file, {});
  await client.put("race/changed", "theirs");
  await client.put("race/created", "theirs");
  await client.delete("race/deleted");
  expect((await applyImport(target, plan)).keys).toMatchObject({
    written: ["race/quiet"],
    conflict: ["race/changed", "race/created", "race/deleted"],
  });
  expect((await contents("race/")).map(([, value]) => value)).toEqual(["theirs", "theirs", "file"]);
});

test("an import adapts to lower limits, and writes nothing if one value is too large", async () => {
  const flags = { "max-txn-ops": "10", "max-request-bytes": "20000" };
  await using strict = await Portal.start({ memory: true, flags });
  const to = new StoreTarget(strict.client);
  const pairs = numbered("k/", 200, "x".repeat(5_000));
  const refused = await importFile(fileOf({ ...pairs, "k/z": "x".repeat(900_000) }), {}, to);
  expect(refused.failure?.message).toContain('key "k/z" has a value of 900,000 bytes');
  expect(await contents("k/", strict.client)).toEqual([]);
  expect((await importFile(fileOf(pairs), {}, to)).failure).toBeUndefined();
  expect(await contents("k/", strict.client)).toHaveLength(200);
});

test("an import that loses the store accounts for every key", async () => {
  const plan = await planImport(target, fileOf(numbered("lost/", 300)), {});
  const { commit } = Txn.prototype;
  let calls = 0;
  // The probe and the first transaction succeed.
  const spy = vi.spyOn(Txn.prototype, "commit").mockImplementation(function (this: Txn, options) {
    if (++calls <= 2) return commit.call(this, options);
    return Promise.reject(new PortalError(Status.UNAVAILABLE, "connection reset"));
  });
  const result = await applyImport(target, plan).finally(() => spy.mockRestore());
  expect(describeResult(result)).toEqual([
    'Wrote 128 keys: "lost/0000" to "lost/0127".',
    'The store did not confirm 128 keys, which may have been written: "lost/0128" to "lost/0255".',
    'Did not write 44 keys: "lost/0256" to "lost/0299".',
  ]);
  expect(await contents("lost/")).toHaveLength(128);
});

test("a signal stops an import between batches", async () => {
  const plan = await planImport(target, fileOf(numbered("stop/", 1_100)), {});
  const controller = new AbortController();
  const onProgress = () => controller.abort();
  const { keys } = await applyImport(target, plan, { signal: controller.signal, onProgress });
  expect([keys.written.length, keys.unwritten.length]).toEqual([1_024, 76]);
  expect(await contents("stop/")).toHaveLength(1_024);
});
