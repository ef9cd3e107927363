// Tests reads at past revisions on long histories: their results against the model, and their cost
// in rows and bytes read from the backend.

import { describe, expect, test, vi } from "vitest";
import { byLength } from "../../../../test/support/length.ts";
import { latin1Bytes } from "../../../base/bytes.ts";
import { Random } from "../../../base/random.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { SortOrder } from "../range/range.ts";
import { Store } from "../store.ts";
import { type ModelOperation, StoreModel } from "../testing/store-model.ts";

class CountingBackend extends MemoryBackend {
  rows = 0;
  bytes = 0;

  override scan(...[table, range, visit]: Parameters<MemoryBackend["scan"]>): void {
    super.scan(table, range, (key, value) => {
      this.rows++;
      this.bytes += value.length;
      return visit(key, value);
    });
  }

  override get(...parameters: Parameters<MemoryBackend["get"]>): Buffer | undefined {
    const value = super.get(...parameters);
    this.bytes += value?.length ?? 0;
    return value;
  }
}

interface Listing {
  readonly key: string;
  readonly rangeEnd: string;
  readonly revision: number;
  readonly limit: number;
  readonly sortOrder: number;
}

class Subject {
  readonly backend = new CountingBackend();
  readonly store: Store;
  #index = 0;

  constructor(stepKeys?: number) {
    this.store = Store.open({ stepKeys }, { backend: this.backend });
  }

  write(operations: readonly ModelOperation[]): void {
    const txn = this.store.begin();
    for (const one of operations) {
      if (one.kind === "put") txn.put(latin1Bytes(one.key), latin1Bytes(one.value), 0n, false);
      else txn.deleteKey(one.key);
    }
    txn.end();
  }

  flush(): Promise<number> {
    return this.store.flush(++this.#index);
  }

  /** Reads one page, and counts the backend's work from zero. */
  page(options: Partial<Listing> & { readonly countOnly?: boolean }) {
    const { key = "k/", rangeEnd = "k0" } = options;
    this.backend.rows = this.backend.bytes = 0;
    const bounds = { key: latin1Bytes(key), rangeEnd: latin1Bytes(rangeEnd) };
    const result = this.store.range({ ...options, ...bounds });
    if ("error" in result) throw new Error(result.error);
    const kvs = result.kvs.map((bytes) => {
      const { keyStart, keyEnd, modRevision } = new KeyValueView().read(bytes);
      return { key: Buffer.from(bytes).latin1Slice(keyStart, keyEnd), modRevision };
    });
    return { kvs, count: result.count, more: result.more };
  }
}

const put = (key: string): ModelOperation => ({ kind: "put", key, value: "v", lease: 0n });
const remove = (key: string): ModelOperation => ({ kind: "delete", key });
const names = (count: number, prefix = "k/") =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(5, "0"));
const longPrefix = "k/".padEnd(1000, "x");

describe("the cost of a list", () => {
  test("does not grow with the versions of hot keys, at any revision and in either order", async () => {
    const subject = new Subject();
    const round = names(5).map(put);
    for (let i = 1; i <= 12_000; i++) {
      subject.write(round);
      if (i % 100 === 0 && (i < 6000 || i === 12_000)) await subject.flush();
    }
    for (const revision of [2, 3000, 8000, 12_000]) {
      for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
        const { kvs } = subject.page({ revision, sortOrder });
        expect(kvs.map(({ modRevision }) => modRevision)).toEqual(Array(5).fill(revision));
        expect(subject.backend.bytes).toBeLessThan(100_000);
      }
    }
  });

  test("at a recent revision does not grow with the keys that were deleted earlier", async () => {
    const subject = new Subject();
    subject.write(names(10_000).map(put));
    subject.write(names(9990).map(remove));
    await subject.flush();
    subject.write([remove("k/09995"), put("k/new")]);
    await subject.flush();
    expect(subject.page({ revision: 3 }).kvs.map(({ key }) => key)).toEqual(
      names(10_000).slice(9990),
    );
    expect(subject.backend.rows).toBeLessThan(1000);
  });

  test.each([SortOrder.ascend, SortOrder.descend])(
    "in pages is one page per request after any number of writes, in order %i",
    async (sortOrder) => {
      const subject = new Subject();
      subject.write(names(12_000).map(put));
      await subject.flush();
      for (const key of names(3000, "k/05/")) subject.write([put(key)]);
      await subject.flush();
      let rest = {};
      for (let left = 12_000; left > 11_500; left -= 100) {
        const { kvs, count } = subject.page({ revision: 2, limit: 100, sortOrder, ...rest });
        expect(count).toBe(left);
        if (left < 12_000) expect(subject.backend.rows).toBeLessThan(400);
        const last = kvs.at(-1)?.key;
        rest = sortOrder === SortOrder.ascend ? { key: `${last}\0` } : { rangeEnd: last };
      }
    },
  );
});

test("a row of many folded keys is read once per flush, and not once per lookup", async () => {
  const subject = new Subject();
  const keys = names(1000, longPrefix);
  subject.write(keys.map(put));
  await subject.flush();
  subject.backend.bytes = 0;
  subject.write(keys.slice(1).map(remove));
  expect(subject.backend.bytes).toBeLessThan(2 * 64 * keys.length);
  await subject.flush();
  expect(keys.filter((key) => subject.store.getCurrentText(key))).toEqual([keys[0]]);
});

test("the count of a page that a transaction reads between its own writes is not reused", () => {
  const subject = new Subject();
  const txn = subject.store.begin();
  const add = (key: string) => txn.put(latin1Bytes(key), latin1Bytes("v"), 0n, false);
  names(50).forEach(add);
  subject.page({ limit: 1 });
  add("k/more");
  txn.end();
  expect(subject.page({ key: "k/00001", limit: 1 }).count).toBe(50);
});

test.each([
  { key: "k/00040", rangeEnd: "k/00030" },
  { key: "k/00009", rangeEnd: "k/00002" },
])("the range from $key back to $rangeEnd counts no keys after a page of a list", (bounds) => {
  const subject = new Subject();
  subject.write(names(50).map(put));
  subject.page({ rangeEnd: "k/00030", limit: 10 });
  expect(subject.page({ ...bounds, countOnly: true }).count).toBe(0);
});

test.each(byLength({ short: [2], full: [1, 2] }))(
  "paged lists of a long history match the model (seed %i)",
  async (seed) => {
    const random = new Random(seed);
    const subject = new Subject(seed === 1 ? 128 : undefined);
    const model = new StoreModel();
    const write = (operations: ModelOperation[]) => {
      subject.write(operations);
      model.execute(operations);
    };
    const hot = ["k/00007", "k/00007\0", longPrefix.slice(0, 949), `${longPrefix}00003`];
    // There are enough keys for several buckets of counts.
    const keys = [...names(2600), ...names(30, longPrefix)];
    write(keys.map(put));
    for (let i = 1; i <= 3000; i++) {
      const chosen = [random.pick(hot), random.pick(keys)];
      write([...new Set(chosen)].map((key) => (random.chance(0.3) ? remove(key) : put(key))));
      if (random.chance(i < 2000 ? 0.03 : 0.002)) await subject.flush();
      if (i % 300 !== 0) continue;
      const revision = Math.max(2, model.currentRevision - random.pick([1, 40, 400, 2500]));
      const sortOrder = random.pick([SortOrder.ascend, SortOrder.descend]);
      let listing: Listing = { key: "k/", rangeEnd: "k0", revision, limit: 20, sortOrder };
      for (let page = 0; page < 3; page++) {
        const expected = model.range(listing);
        if ("error" in expected) throw new Error(expected.error);
        const kvs = expected.kvs.map(({ key, modRevision }) => ({ key, modRevision }));
        expect(subject.page(listing)).toEqual({ kvs, count: expected.count, more: expected.more });
        const last = kvs.at(-1)?.key + random.pick(["", "\0", "\xff"]);
        listing = { ...listing, [sortOrder === SortOrder.ascend ? "key" : "rangeEnd"]: last };
        write([remove(random.pick(keys))]);
      }
    }
  },
);

test("a list of keys that change in every flush needs few seeks and few spare rows", async () => {
  const subject = new Subject();
  const keys = Array.from({ length: 400 }, (_, at) => `k/${1000 + at}`);
  for (let round = 0; round < 30; round++) {
    subject.write(keys.map((key) => ({ kind: "put", key, value: "v" }) as ModelOperation));
    await subject.flush();
  }
  const scan = vi.spyOn(subject.backend, "scan");
  expect(subject.page({ revision: 10 }).kvs).toEqual(keys.map((key) => ({ key, modRevision: 10 })));
  expect(scan.mock.calls.length).toBeLessThan(40);
  expect(subject.backend.rows).toBeLessThan(34 * keys.length);
});
