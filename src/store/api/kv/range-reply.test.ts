import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { isShort, scaled } from "../../../../test/support/length.ts";
import { patience } from "../../../base/testing/patience.ts";
import { KeyValue } from "../../../wire/generated/kv.ts";
import { RangeResponse } from "../../../wire/generated/rpc.ts";
import { HeaderEncoder, ReplyWriter } from "../../../wire/reply-writer.ts";
import { Store } from "../../mvcc/store.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { FairTaskQueue } from "../limits/fair-task-queue.ts";
import { type LongRangeLimits, LongRanges } from "../limits/long-ranges.ts";
import { sendRange } from "./range-reply.ts";

const header = new HeaderEncoder(1n, 2n);
const all = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

function storeWith(keys: number, valueBytes: number): Store {
  const store = Store.open({}, { backend: new MemoryBackend() });
  for (let i = 0; i < keys; i++) put(store, `key-${String(i).padStart(6, "0")}`, valueBytes);
  return store;
}

function put(store: Store, key: string, valueBytes: number): void {
  const txn = store.begin();
  txn.put(Buffer.from(key), Buffer.alloc(valueBytes, key), 0n, false);
  txn.end();
}

/** The clock stands still by default, so that only the number of steps ends a slice. */
function longRanges(limits?: LongRangeLimits, now = () => 0): LongRanges {
  return new LongRanges(limits, new FairTaskQueue(now));
}

type Options = Parameters<typeof sendRange>[3];

/** A fake client that accepts one part per turn of the event loop. */
class Client {
  cancelled = false;
  readonly peer = { address: "10.0.0.1:5000" };
  isCongested = false;
  isPaced = true;
  onDrain: (() => void) | undefined;
  onCancel: (() => void) | undefined;
  holdsReply = false;
  promised = -1;
  /** Called after each part of a paced response, before the next is requested. */
  onPart: (() => void) | undefined;
  readonly #parts: Buffer[] = [];
  readonly whole: Promise<Buffer>;
  #resolve: (whole: Buffer) => void = () => {};
  #reject: (error: Error) => void = () => {};

  constructor() {
    this.whole = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  reply(source: Uint8Array, start: number, end: number): void {
    this.#resolve(Buffer.from(source.subarray(start, end)));
  }

  replyParts(parts: readonly Uint8Array[]): void {
    this.#resolve(Buffer.concat(parts));
  }

  fail(_code: number, message: string): void {
    this.#reject(new Error(this.promised < 0 ? message : `aborted: ${message}`));
  }

  beginReply(length: number): boolean {
    this.promised = length;
    return true;
  }

  replyPart(source: Uint8Array, start: number, end: number): boolean {
    this.#parts.push(Buffer.from(source.subarray(start, end)));
    setImmediate(() => {
      this.onPart?.();
      this.onDrain?.();
    });
    return false;
  }

  endReply(): void {
    const whole = Buffer.concat(this.#parts);
    expect(whole.length).toBe(this.promised);
    this.#resolve(whole);
  }

  cancel(): void {
    this.cancelled = true;
    this.onCancel?.();
  }
}

function send(
  store: Store,
  options: Options,
  long = longRanges(),
  writer = new ReplyWriter(),
): Client {
  const client = new Client();
  sendRange(store, header, 7, options, writer, client as never, long, () => false);
  return client;
}

async function ask(
  store: Store,
  options: Options,
  writer = new ReplyWriter(),
): Promise<RangeResponse> {
  return RangeResponse.decode(await send(store, options, longRanges(), writer).whole);
}

test("a long range is read in slices at its starting revision", async () => {
  const store = storeWith(5000, 300);
  const revision = store.currentRevision;
  const reply = ask(store, all);
  // The store changes between slices.
  for (let i = 0; i < 5000; i += 7) put(store, `key-${String(i).padStart(6, "0")}`, 10);
  put(store, "key-zzz", 10);
  const { kvs, count, more, header: head } = await reply;
  expect(head?.revision).toBe(revision);
  expect([kvs.length, count, more]).toEqual([5000, 5000, false]);
  expect(kvs.every((kv) => kv.value.length === 300 && kv.modRevision <= revision)).toBe(true);
  expect(new Set(kvs.map((kv) => Buffer.from(kv.key).toString())).size).toBe(5000);
});

test("a page with slow steps lets other requests through", async () => {
  const [store, page] = [storeWith(100, 3000), { ...all, limit: 50 }];
  let nowMs = 0;
  const [fast, slow] = [longRanges(), longRanges(undefined, () => (nowMs += 2))];
  const clients = [send(store, page, fast), send(store, page, slow)];
  expect([fast.count, slow.count]).toEqual([0, 1]);
  const [atOnce, inSlices] = await Promise.all(clients.map(({ whole }) => whole));
  expect(inSlices?.equals(atOnce as Buffer)).toBe(true);
});

test("the buffers of a response are reused only after its receiver has let go of them", async () => {
  const [store, long, writer] = [storeWith(100, 3000), longRanges(), new ReplyWriter()];
  const buffersOf = (limit: number, holdsReply: boolean) => {
    const client = Object.assign(new Client(), { holdsReply });
    const [whole, inParts] = [vi.spyOn(client, "reply"), vi.spyOn(client, "replyParts")];
    sendRange(store, header, 7, { ...all, limit }, writer, client as never, long, () => false);
    return { client, buffer: inParts.mock.calls[0]?.[0][1]?.buffer, at: whole.mock.calls[0]?.[1] };
  };
  const starts = [false, true, true].map((holdsReply) => buffersOf(1, holdsReply).at);
  expect(starts.map((at) => at === 0)).toEqual([true, true, false]);
  const held = buffersOf(50, true);
  expect(buffersOf(50, true).buffer === held.buffer).toBe(false);
  held.client.holdsReply = false;
  expect(buffersOf(50, true).buffer === held.buffer).toBe(true);
});

test("a limit truncates a long range but the count covers all keys", async () => {
  const store = storeWith(4000, 10);
  const { kvs, count, more } = await ask(store, { ...all, limit: 2500 });
  expect([kvs.length, count, more]).toEqual([2500, 4000, true]);
  const whole = await ask(store, { ...all, limit: 4000 });
  expect([whole.kvs.length, whole.count, whole.more]).toEqual([4000, 4000, false]);
});

test("responses that share a writer do not corrupt each other", async () => {
  const store = storeWith(3000, 50);
  const writer = new ReplyWriter();
  const long = ask(store, all, writer);
  const short = await Promise.all(
    Array.from({ length: 100 }, () => ask(store, { key: Buffer.from("key-000042") }, writer)),
  );
  expect(short.every(({ kvs }) => kvs.length === 1 && kvs[0]?.value.length === 50)).toBe(true);
  expect((await long).kvs.length).toBe(3000);
});

test("supports sorting, filters and counting", async () => {
  const store = storeWith(2500, 5);
  const newest = await ask(store, { ...all, sortOrder: 2, sortTarget: 3, limit: 2 });
  expect(newest.kvs.map((kv) => kv.modRevision)).toEqual([2501, 2500]);
  expect((await ask(store, { ...all, countOnly: true })).count).toBe(2500);
  expect((await ask(store, { ...all, minModRevision: 2400 })).kvs.length).toBe(102);
});

test("rejects a compacted or future revision", async () => {
  const store = storeWith(10, 5);
  await expect(ask(store, { ...all, revision: 99 })).rejects.toThrow("future revision");
  store.compact(5);
  await expect(ask(store, { ...all, revision: 3 })).rejects.toThrow("compacted");
});

const roomy = { maxPerClient: 0, maxTotal: 0, maxHeldBytes: 1 << 30 };

test("a response over the memory budget is measured, read again and identical", async () => {
  const store = storeWith(6000, 700);
  put(store, "key-000100", 1_500_000);
  put(store, "key-004000", 300_000);
  const revision = store.currentRevision;
  const kept = await send(store, all, longRanges(roomy)).whole;
  for (const maxHeldBytes of [0, 1 << 20, 3 << 20]) {
    const long = longRanges({ ...roomy, maxHeldBytes });
    const client = send(store, all, long);
    let mostHeld = 0;
    // The store changes between parts.
    client.onPart = () => {
      mostHeld = Math.max(mostHeld, long.heldBytes);
      put(store, "key-000007", 5);
    };
    const bytes = await client.whole;
    const { header: head, ...reply } = RangeResponse.decode(bytes);
    expect(head?.revision).toBeGreaterThanOrEqual(revision);
    expect(reply.kvs.length).toBe(6000);
    if (maxHeldBytes === 0) expect(bytes.equals(kept)).toBe(true);
    expect(mostHeld).toBeLessThanOrEqual(maxHeldBytes);
    expect([long.heldBytes, long.count]).toEqual([0, 0]);
  }
});

test("matches a plain read for any range, limit and memory budget", async () => {
  const store = storeWith(900, 20);
  for (let i = 0; i < 900; i += 40) put(store, `key-${String(i).padStart(6, "0")}`, 60_000 + i);
  const property = fc.asyncProperty(
    fc.record({
      from: fc.nat(900),
      to: fc.nat(1000),
      limit: fc.nat(1000),
      keysOnly: fc.boolean(),
      sortOrder: fc.nat(2),
      sortTarget: fc.nat(3),
      minModRevision: fc.constantFrom(0, 500),
      maxHeldBytes: fc.constantFrom(0, 70_000, 1 << 20, 4 << 20),
    }),
    async ({ from, to, maxHeldBytes, ...others }) => {
      const name = (i: number): Buffer => Buffer.from(`key-${String(i).padStart(6, "0")}`);
      const options = { key: name(from), rangeEnd: name(to), ...others };
      const long = longRanges({ ...roomy, maxHeldBytes });
      const { kvs, count, more } = RangeResponse.decode(await send(store, options, long).whole);
      const plain = store.range(options);
      if ("error" in plain) throw new Error(plain.error);
      expect([kvs.length, count, more]).toEqual([plain.kvs.length, plain.count, plain.more]);
      kvs.forEach((kv, i) => {
        expect(Buffer.from(KeyValue.encode(kv).finish()).equals(plain.kvs[i] as Buffer)).toBe(true);
      });
      expect([long.heldBytes, long.count]).toEqual([0, 0]);
    },
  );
  await fc.assert(property, { seed: 11, numRuns: scaled(150) });
});

test("a compaction aborts a paced response, and a cancelled client releases its resources", async () => {
  const store = storeWith(5000, 700);
  const long = longRanges({ ...roomy, maxHeldBytes: 1 << 20 });
  const overtaken = send(store, all, long);
  overtaken.onPart = () => {
    overtaken.onPart = undefined;
    put(store, "other", 1);
    store.compact(store.currentRevision);
    store.compactionStep();
  };
  await expect(overtaken.whole).rejects.toThrow("aborted: etcdserver: mvcc: required revision");
  const leaving = send(store, all, long);
  expect(long.count).toBe(1);
  await new Promise<void>((resolve) => {
    leaving.onPart = resolve;
  });
  leaving.cancel();
  expect([long.heldBytes, long.count]).toEqual([0, 0]);
});

test("refuses an unpaced receiver when its response exceeds the memory budget", async () => {
  const store = storeWith(4000, 1000);
  const within = (long: LongRanges): Client => {
    const client = new Client();
    client.isPaced = false;
    sendRange(store, header, 7, all, new ReplyWriter(), client as never, long, () => false);
    return client;
  };
  const long = longRanges({ ...roomy, maxHeldBytes: 6 << 20 });
  const outcomes = await Promise.allSettled([within(long).whole, within(long).whole]);
  const refusals = outcomes.filter((one) => one.status === "rejected");
  expect(refusals.map(({ reason }) => String(reason))).toEqual([
    "Error: portal: limit reached: not enough memory to buffer a long range response (see --limit-range-bytes)",
  ]);
  expect([long.heldBytes, long.count]).toEqual([0, 0]);
});

test.skipIf(isShort)("ranges that arrive together are spread over several turns", async () => {
  const store = storeWith(1000, 4000);
  const long = longRanges(roomy);
  const clients = Array.from({ length: 20 }, () => send(store, all, long));
  // The first few ranges use up the turn's 4 MiB read budget, and the others wait.
  expect(long.count).toBeLessThanOrEqual(6);
  const small = await send(store, { key: Buffer.from("key-000001") }, long).whole;
  expect(RangeResponse.decode(small).kvs.length).toBe(1);
  const replies = await Promise.all(clients.map(({ whole }) => whole));
  expect(replies.every((reply) => reply.equals(replies[0] as Buffer))).toBe(true);
});

test("refuses long ranges over the per-client or total limit but serves short ones", async () => {
  const store = storeWith(3000, 500);
  const few = longRanges({ ...roomy, maxPerClient: 2 });
  const running = [send(store, all, few), send(store, all, few)];
  await expect(send(store, all, few).whole).rejects.toThrow(
    "portal: limit reached: this client has 2 long ranges in flight (see --limit-client-ranges)",
  );
  await send(store, { ...all, limit: 10 }, few).whole;
  await Promise.all(running.map(({ whole }) => whole));
  await send(store, all, few).whole;
  const total = longRanges({ ...roomy, maxTotal: 1 });
  const one = send(store, all, total);
  await expect(send(store, all, total).whole).rejects.toThrow("(see --limit-ranges)");
  await one.whole;
});

test("only a sorted range without a limit needs memory for all its keys", async () => {
  const store = storeWith(12_000, 1);
  const none = longRanges({ ...roomy, maxHeldBytes: 0 });
  await expect(send(store, { ...all, sortOrder: 2, sortTarget: 3 }, none).whole).rejects.toThrow(
    "sort a range that has no limit",
  );
  for (const more of [
    { sortOrder: 2 },
    { minModRevision: 5 },
    { sortOrder: 2, sortTarget: 4, limit: 9 },
  ]) {
    expect(RangeResponse.decode(await send(store, { ...all, ...more }, none).whole).count).toBe(
      12_000,
    );
  }
  expect([none.heldBytes, none.count]).toEqual([0, 0]);
});

test("a compaction waits for a range that is being read", async () => {
  const store = storeWith(5000, 10);
  const reply = ask(store, all);
  put(store, "key-004999", 1);
  store.compact(store.currentRevision);
  await store.flush(1);
  while (store.compactionStep()) await new Promise((resolve) => setImmediate(resolve));
  expect((await reply).kvs.at(-1)?.value).toHaveLength(10);
});

test.each([1, 200, 2000])("sends no part of a refused response of %i keys", async (keys) => {
  const [client, long, isRefused] = [new Client(), longRanges(), vi.fn(() => true)];
  const sends = (["reply", "replyParts", "beginReply"] as const).map((name) =>
    vi.spyOn(client, name),
  );
  sendRange(
    storeWith(keys, 3000),
    header,
    7,
    all,
    new ReplyWriter(),
    client as never,
    long,
    isRefused,
  );
  await vi.waitFor(() => expect(isRefused).toHaveBeenCalledOnce(), patience);
  for (const spy of sends) expect(spy).not.toHaveBeenCalled();
  expect([long.count, long.heldBytes]).toEqual([0, 0]);
});
