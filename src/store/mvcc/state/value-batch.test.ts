// Tests long scans of small values that were written in random order: that they read few chunks,
// and that nothing between their steps changes the result.

import { expect, test, vi } from "vitest";
import { runSteps, type Steps } from "../../../base/async/steps.ts";
import { latin1Bytes } from "../../../base/bytes.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { type RangeOptions, SortOrder } from "../range/range.ts";
import type { RangeScan } from "../range/range-scan.ts";
import { Store } from "../store.ts";
import { prefetchedValues } from "./prefetcher.ts";

const count = 2000;
const nameOf = (i: number) => `k/${String(i).padStart(4, "0")}`;
/** The later values are larger, so that some exceed the space that a batch has reserved. */
const textOf = (i: number) => `${i};`.padEnd(i < 1500 ? 100 : 300, "v");
const expected = Array.from({ length: count }, (_, i) => `${nameOf(i)}=${textOf(i)}`);

function put(store: Store, key: string, value: string): void {
  const txn = store.begin();
  txn.put(latin1Bytes(key), latin1Bytes(value), 0n, false);
  txn.end();
}

/** Fills a store whose batches hold about 900 keys. The last keys stay in the memtable. */
async function fill(backend = new MemoryBackend(), unflushed = 50): Promise<Store> {
  const store = Store.open({ stepKeys: 2 }, { backend });
  for (let i = 1; i <= count; i++) {
    put(store, nameOf((i * 773) % count), textOf((i * 773) % count));
    if (i === count - unflushed) await store.flush(1);
  }
  return store;
}

function startScan(store: Store, options: Partial<RangeOptions> = {}) {
  const range = { key: latin1Bytes("k/"), rangeEnd: latin1Bytes("k0"), ...options };
  return read(store.scan(range) as RangeScan);
}

/** Collects the keys and values, and forks the scan at every 700th key. */
function read(scan: RangeScan) {
  const found: string[] = [];
  const forks = new Map<number, RangeScan>();
  const steps: Steps<unknown> = scan.read((source, start, end) => {
    if (found.length % 700 === 699) forks.set(found.length, scan.fork());
    const { keyStart, keyEnd, valueStart, valueEnd } = new KeyValueView().read(source, start, end);
    found.push(
      `${source.latin1Slice(keyStart, keyEnd)}=${source.latin1Slice(valueStart, valueEnd)}`,
    );
  });
  return { scan, found, forks, steps };
}

test.each([
  [{ limit: 1400 }, expected.slice(0, 1400)],
  [{ sortOrder: SortOrder.descend }, expected.toReversed()],
])("a long scan reads far fewer chunks than keys: %o", async (options, wanted) => {
  const backend = new MemoryBackend();
  const { found, steps } = startScan(await fill(backend), options);
  const view = vi.spyOn(backend, "view");
  runSteps(steps);
  expect(found).toEqual(wanted);
  expect(view.mock.calls.length).toBeLessThan(wanted.length / 3);
});

test("scans that take each other's batch return their own revisions during writes and flushes", async () => {
  const store = await fill();
  const revision = store.currentRevision;
  const scans = [startScan(store)];
  for (let step = 1; scans.filter(({ steps }) => !steps.next().done).length > 0; step++) {
    if (step % 10 === 0) put(store, nameOf((step * 31) % count), "changed");
    if (step % 300 === 0) await store.flush(step);
    if (step === 200 || step === 900) scans.push(startScan(store, { revision }));
  }
  expect(scans.map(({ found }) => found)).toEqual([expected, expected, expected]);
});

test.each([100, 480, 900])("a scan survives the adoption of a database at step %i", async (at) => {
  const store = await fill();
  const other = new MemoryBackend();
  await fill(other, 0);
  const { found, steps } = startScan(store);
  for (let step = 0; step < at; step++) steps.next();
  store.adopt(other);
  runSteps(steps);
  expect(found).toEqual(expected);
});

test.each<Partial<RangeOptions>>([
  {},
  { limit: 1400 },
  { limit: count },
  { limit: count - 1, sortOrder: SortOrder.descend },
])("a scan counts the keys of its batches, and can be forked within one: %o", async (options) => {
  const { scan, found, forks, steps } = startScan(await fill(), options);
  runSteps(steps);
  const { limit = count } = options;
  expect([found.length, scan.count, scan.more]).toEqual([limit, count, limit < count]);
  for (const [at, fork] of forks) {
    const rest = read(fork);
    runSteps(rest.steps);
    expect(rest.found).toEqual(found.slice(at));
  }
});

test.each([SortOrder.ascend, SortOrder.descend])(
  "a scan in order %i continues after the last key of a batch that it loses",
  async (sortOrder) => {
    const store = await fill();
    const { found, steps } = startScan(store, { sortOrder });
    while (found.length < 100) steps.next();
    runSteps(startScan(store).steps);
    runSteps(steps);
    expect(found).toEqual(sortOrder === SortOrder.ascend ? expected : expected.toReversed());
  },
);

test("a scan reads each page once, and deleted keys at its end at most twice", async () => {
  const backend = new MemoryBackend();
  const store = await fill(backend, 0);
  const txn = store.begin();
  for (let i = count - 200; i < count; i++) txn.deleteKey(nameOf(i));
  txn.end();
  const { found, steps } = startScan(store);
  const pages = vi.spyOn(backend, "scan");
  runSteps(steps);
  expect(found).toEqual(expected.slice(0, -200));
  expect(pages.mock.calls.length).toBeLessThan(0.6 * count);
});

test("a scan of a cold database prefetches every chunk shortly before it reads it", async () => {
  const backend = new MemoryBackend();
  const { found, steps } = startScan(await fill(backend));
  const view = backend.view.bind(backend);
  const loaded: string[] = [];
  let isDryRun = false;
  let blockingReads = 0;
  const prefetch = (dryRun: () => void) => {
    isDryRun = true;
    dryRun();
    isDryRun = false;
  };
  Object.assign(backend, { isCold: true, prefetch });
  backend.view = (table, key) => {
    if (isDryRun) loaded.push(key.join());
    else if (!loaded.includes(key.join(), -prefetchedValues)) blockingReads++;
    return view(table, key);
  };
  runSteps(steps);
  expect(found).toEqual(expected);
  expect(blockingReads).toBe(0);
});
