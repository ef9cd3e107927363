// Tests which calls an update's async function holds up.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { Turn } from "../connection/turn.ts";
import { type Client, type KeyValue, op, prefix } from "../index.ts";
import { describeStores } from "../testing/test-stores.ts";

const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));

/** Returns a function whose promise resolves when it has been called `count` times. */
function barrier(count: number): () => Promise<void> {
  const { promise, resolve } = withResolvers();
  let arrived = 0;
  return () => {
    if (++arrived === count) resolve();
    return promise;
  };
}

/** Only short timers fire, so a test hangs if it depends on a limit for slow functions. */
const withoutLimits: Clock = {
  ...systemClock,
  setTimer: (delayMs, callback) =>
    delayMs < 20 ? systemClock.setTimer(delayMs, callback) : { cancel() {} },
};

describeStores("functions/", (store) => {
  const connect = () => store.connect(undefined, withoutLimits);

  const calls: Record<string, (client: Client) => Promise<unknown>> = {
    "count the orders": (client) => client.count(prefix("orders/")),
    "count them after a wait": (client) => sleep(2).then(() => client.count(prefix("orders/"))),
    "read the last order": (client) => client.get("orders/7"),
    "read it through a view": (client) => client.typed("orders/", z.number()).get("7"),
    "read it in a transaction": (client) => client.txn().do(op.get("orders/7")).commit(),
    "write another key": (client) => client.put("log", "1"),
    "update another key": (client) => client.update("log", () => "1"),
  };
  test.each(Object.entries(calls))("reservations that %s run once, in order", async (_, call) => {
    const client = connect();
    const reserve = vi.fn(async ([sold]: readonly (KeyValue | undefined)[]) => {
      await call(client);
      return times(2, () => String(Number(sold?.text ?? 0) + 1));
    });
    const orders = times(8, (at) => client.updateAll(["sold", `orders/${at}`], reserve));
    expect((await client.put("sold", "0", { prevKv: true })).previous?.text).toBe("8");
    const numbers = (await Promise.all(orders)).map(({ current }) => Number(current[1]?.text));
    expect(numbers).toEqual(times(8, (at) => at + 1));
    expect(reserve).toHaveBeenCalledTimes(8);
  });

  test("a queue of functions is not visited once for each of them", async () => {
    const client = connect();
    using visit = vi.spyOn(Turn.prototype, "countStall");
    const calls = times(50, () => [client.update("k", () => sleep(2, "1")), client.put("k", "2")]);
    await Promise.all(calls.flat());
    expect(visit.mock.results.flatMap(({ value }) => value).length).toBeLessThan(500);
  });

  test("functions that read each other's keys run at the same time", async () => {
    const [client, meet] = [connect(), barrier(10)];
    const count = () => client.count(prefix("")).then((found) => meet().then(() => `${found}`));
    const results = await Promise.all(times(10, (at) => client.update(`${at}`, count)));
    expect(results.map(({ current }) => current?.text)).toEqual(times(10, () => "0"));
  });

  test("functions that write each other's keys both finish", async () => {
    const client = connect();
    const create = (other: string) => async (kv?: KeyValue) => {
      if (!kv) await client.put(other, "created");
      return "updated";
    };
    const results = await Promise.all([
      client.update("a", create("b")),
      client.update("b", create("a")),
    ]);
    expect(results.map(({ changed }) => changed)).toEqual([true, true]);
  });

  test("a read that passes a function still sees the writes that do not wait for it", async () => {
    const client = store.connect(
      ({ kv }) => ({ kv: { put: (request) => sleep(50).then(() => kv.put(request)) } }),
      withoutLimits,
    );
    const [started, end] = [barrier(2), withResolvers<string>()];
    const slow = client.update("slow", () => started().then(() => end.promise));
    await started();
    const writes = [
      client.put("a", "free"),
      client.txn().do(op.put("slow", "held"), op.put("a", "held")).commit(),
      client.update("b", () => sleep(10, "own")),
    ];
    const read = await Promise.all([client.get("a"), client.get("b")]);
    expect(read.map((kv) => kv?.text)).toEqual(["free", "own"]);
    end.resolve("1");
    await Promise.all([slow, ...writes]);
  });

  test("a schema can read a key whose write waits for it", async () => {
    const client = connect();
    const isNew = () => sleep(1).then(async () => (await client.count("index")) === 0);
    const put = client.typed("", z.number().refine(isNew)).put("k", 1);
    const txn = client.txn().do(op.get("k"), op.put("index", "k")).commit();
    expect((await Promise.all([put, txn]))[1].results[0]?.text).toBe("1");
  });

  test("a function can release its lock while a later update waits for it", async () => {
    const [client, locked, called] = [connect(), barrier(2), barrier(2)];
    const first = client.update("sold", async () => {
      const lock = await client.lock("lock", { ttlMs: 600_000 });
      await locked().then(called);
      await lock.unlock();
      return "1";
    });
    await locked();
    const second = client.updateAll(["sold", "order"], ([sold]) => [undefined, sold?.text]);
    await Promise.all([called(), first]);
    expect((await second).current[1]?.text).toBe("1");
  });

  test.each([
    ["the same key", () => []],
    ["a common key and one of their own", (at: number) => [`user/${at}`]],
  ])("slow functions on %s run together if they leave it unchanged", async (_, ownKeys) => {
    const [client, meet] = [connect(), barrier(19)];
    let runs = 0;
    const update = (at: number) =>
      client.updateAll(["plan", ...ownKeys(at)], async () => {
        await (runs++ === 0 ? sleep(20) : meet());
        return [undefined, ...ownKeys(at)];
      });
    await Promise.all(times(20, update));
    expect([runs, await client.count(prefix(""))]).toEqual([20, 20 * ownKeys(0).length]);
  });

  test("an early run on a stale value is discarded, and is not a conflict", async () => {
    const runs = times(30, () => 0);
    const update = (at: number) =>
      store.client.update(
        "k",
        (kv) => {
          runs[at] = Number(runs[at]) + 1;
          return sleep(5, at % 2 ? `${kv?.text ?? ""}${at},` : undefined);
        },
        { maxAttempts: at === 27 ? 2 : 100 },
      );
    const results = await Promise.all(times(30, update));
    const textAt = (at: number) => times((at + 1) >> 1, (nth) => `${2 * nth + 1},`).join("");
    expect(results.map(({ current }) => current?.text ?? "")).toEqual(times(30, textAt));
    expect(Math.max(...runs)).toBeLessThanOrEqual(5);
    expect(runs[27]).toBeLessThanOrEqual(2);
  });

  test("concurrent updates that fill a missing key fetch its value once", async () => {
    const fetch = vi.fn(() => sleep(20, "page"));
    await Promise.all(
      times(20, () => store.client.update("k", (kv) => (kv ? undefined : fetch()))),
    );
    expect(fetch).toHaveBeenCalledOnce();
  });
});
