// Tests the cost of range reads, measured in backend rows.

import { beforeAll, expect, test } from "vitest";
import { runSteps } from "../../../base/async/steps.ts";
import { KeyValue } from "../../../wire/generated/kv.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { Store } from "../store.ts";
import { type RangeOptions, SortOrder, SortTarget } from "./range.ts";
import type { RangeScan } from "./range-scan.ts";

const keys = 30_000;
const prefix = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
/** Returns the i-th key of a pseudo-random permutation. */
const nameOf = (i: number) => `k/${String((i * 7919 + 12_345) % keys).padStart(5, "0")}`;
let rows = 0;

class CountingBackend extends MemoryBackend {
  override scan(...[table, range, visit]: Parameters<MemoryBackend["scan"]>): void {
    super.scan(table, range, (key, value) => {
      rows++;
      return visit(key, value);
    });
  }
}

const store = Store.open({}, { backend: new CountingBackend() });

function put(key: string): void {
  const txn = store.begin();
  txn.put(Buffer.from(key), Buffer.from("v"), 0n, false);
  txn.end();
}

function first(options: Partial<RangeOptions>): string {
  rows = 0;
  const result = store.range({ ...prefix, limit: 1, ...options });
  if ("error" in result) throw new Error(result.error);
  expect([result.count, result.more]).toEqual([keys, true]);
  return Buffer.from(KeyValue.decode(result.kvs[0] as Uint8Array).key).toString();
}

beforeAll(async () => {
  for (let i = 0; i < keys; i++) put(nameOf(i));
  put("later");
  await store.flush(1);
});

test.each([
  ["last key", { sortOrder: SortOrder.descend }, "k/29999"],
  ["last, a revision ago", { sortOrder: SortOrder.descend, revision: keys + 1 }, "k/29999"],
  ["last changed", { sortOrder: SortOrder.descend, sortTarget: SortTarget.mod }, nameOf(keys - 1)],
  [
    "last created",
    { sortOrder: SortOrder.descend, sortTarget: SortTarget.create },
    nameOf(keys - 1),
  ],
  ["first created", { sortOrder: SortOrder.ascend, sortTarget: SortTarget.create }, nameOf(0)],
  ["first created, without an order", { sortTarget: SortTarget.create }, nameOf(0)],
  ["first of equals", { sortOrder: SortOrder.descend, sortTarget: SortTarget.version }, "k/00000"],
])("finds one key of a prefix without reading all of them: %s", (_, options, key) => {
  expect([first(options), first(options)]).toEqual([key, key]);
  expect(rows).toBeLessThan(keys / 5);
});

test("finding the newest key stays cheap while keys change", () => {
  const newest = { sortOrder: SortOrder.descend, sortTarget: SortTarget.mod };
  first(newest);
  for (let i = 0; i < 300; i++) put(nameOf(i));
  expect(first(newest)).toBe(nameOf(299));
  expect(rows).toBeLessThan(keys / 5);
});

test.each([
  { sortOrder: SortOrder.ascend, sortTarget: SortTarget.value },
  { minModRevision: 1e9 },
  { countOnly: true, revision: 5 },
])("each step of a long range reads a bounded number of rows: %o", (options) => {
  const steps = (store.scan({ ...prefix, ...options }) as RangeScan).read(() => rows++);
  for (let isDone = false; !isDone; ) {
    rows = 0;
    isDone = steps.next().done === true;
    expect(rows).toBeLessThan(2100);
  }
});

test("counts a queue without scanning the keys deleted from its head", () => {
  const queue = Store.open({ stepKeys: 16 }, { backend: new MemoryBackend() });
  const txn = queue.begin();
  const names = Array.from({ length: 2000 }, (_, i) => `k/${1000 + i}`);
  for (const name of ["before", ...names, "later"])
    txn.put(Buffer.from(name), Buffer.from("v"), 0n, false);
  runSteps(txn.deleteInSteps(prefix.key, Buffer.from("k/2990")));
  txn.end();
  const scan = queue.scan({ ...prefix, countOnly: true }) as RangeScan;
  expect([...scan.read(() => {})].length).toBeLessThan(10);
  expect(scan.count).toBe(10);
});

test("reads a page of an old revision in small steps, and little beyond its limit", () => {
  const scan = store.scan({ ...prefix, limit: 500, revision: keys }) as RangeScan;
  let [emitted, total] = [0, 0];
  const steps = scan.read(() => emitted++);
  while (emitted < 500) {
    rows = 0;
    steps.next();
    total += rows;
    expect(rows).toBeLessThan(150);
  }
  expect(total).toBeLessThan(600);
});
