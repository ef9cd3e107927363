import { expect, onTestFinished, test, vi } from "vitest";
import { isShort } from "../../../../test/support/length.ts";
import { runSteps } from "../../../base/async/steps.ts";
import { emptyBytes, latin1Bytes } from "../../../base/bytes.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { DeleteLayer } from "../memtable/packed-deletes.ts";
import { SortOrder } from "../range/range.ts";
import { Store } from "../store.ts";
import { Reader } from "./reader.ts";

test("a page of very long keys is bounded in bytes, in both directions and at past revisions", async () => {
  const backend = new MemoryBackend();
  const store = Store.open({}, { backend });
  const reader = new Reader(backend, Number.POSITIVE_INFINITY, 3);
  const span = { start: "", end: undefined };
  const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
  const check = (revision?: number) => {
    expect(reader.page(span, 512, revision).keys).toHaveLength(11);
    expect(reader.lastPage(span, 512, revision).keys).toHaveLength(11);
    for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
      const result = store.range({ ...everything, revision: 2, sortOrder });
      expect("kvs" in result && result.kvs.length).toBe(40);
    }
  };

  let txn = store.begin();
  for (let i = 0; i < 40; i++)
    txn.put(latin1Bytes(`${i}/`.padEnd(200_000, "x")), emptyBytes, 0n, false);
  txn.end();
  await store.flush(1);
  check();

  txn = store.begin();
  expect(runSteps(txn.deleteInSteps(everything.key, everything.rangeEnd))).toBe(40);
  txn.end();
  await store.flush(2);
  check(2);
});

test.skipIf(isShort)(
  "a descending page decodes a bounded number of very long keys whose deletes are not flushed",
  async () => {
    const store = Store.open({ packAfterBytes: 0 }, { backend: new MemoryBackend() });
    const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
    let txn = store.begin();
    for (let i = 0; i < 40; i++)
      txn.put(latin1Bytes(`${i}/`.padEnd(200_000, "x")), emptyBytes, 0n, false);
    txn.end();
    await store.flush(1);
    txn = store.begin();
    runSteps(txn.deleteInSteps(everything.key, everything.rangeEnd));
    txn.end();

    const slices = vi.spyOn(DeleteLayer.prototype, "sliceDescending");
    onTestFinished(() => slices.mockRestore());
    const result = store.range({ ...everything, revision: 2, sortOrder: SortOrder.descend });
    expect("kvs" in result && result.kvs.length).toBe(40);
    expect(Math.max(...slices.mock.results.map(({ value }) => value.length))).toBe(11);
  },
);
