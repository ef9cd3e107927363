import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Random } from "../../base/random.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Client, compare, type KeyValue, op, prefix } from "../index.ts";
import { describeStores } from "../testing/test-stores.ts";

const append = (kv: KeyValue | undefined) => `${kv?.text ?? ""}+`;

describeStores("order/", (store) => {
  /** Returns a client whose requests overtake each other, as they can on etcd. */
  function shuffling(random: Random) {
    const late =
      <Args extends unknown[], Reply>(stub: (...args: Args) => Promise<Reply>) =>
      (...args: Args) =>
        sleep(random.below(4)).then(() => stub(...args));
    return store.connect(({ kv }) => ({
      keepsOrder: () => false,
      kv: {
        put: late(kv.put),
        range: late(kv.range),
        txn: late(kv.txn),
        deleteRange: late(kv.deleteRange),
      },
    }));
  }

  test.each([1, 2, 3, 4])("calls that are not awaited act in sequence (seed %i)", async (seed) => {
    const random = new Random(seed);
    const client = shuffling(random);
    const runBurst = async (key: string) => {
      let model: string | undefined;
      const calls: Promise<unknown>[] = [client.get(key)];
      for (let step = 0; step < 6; step++) {
        const value = `v${step}`;
        const before: string | undefined = model;
        const expectBefore = (kv?: KeyValue) => expect(kv?.text, `${key} ${step}`).toBe(before);
        const choices: (() => [Promise<unknown>, string | undefined])[] = [
          () => [client.put(key, value), value],
          () => [client.put(key, value, { ttlMs: 50_000 }), value],
          () => [client.namespace("k").put(key.slice(1), value, { ttlMs: 40_000 }), value],
          () => [client.delete(key), undefined],
          () => [client.delete(prefix(key)), undefined],
          () => [client.txn().do(op.put(key, value), op.put("shared", value)).commit(), value],
          () => [client.update(key, append), `${before ?? ""}+`],
          () => [client.update(key, async (kv) => append(kv)), `${before ?? ""}+`],
          () => [client.get(key).then(expectBefore), before],
          () => [
            client
              .txn()
              .do(op.get(key))
              .commit()
              .then((one) => expectBefore(one.results[0])),
            before,
          ],
        ];
        const [call, after] = (choices[random.below(choices.length)] as (typeof choices)[0])();
        calls.push(call);
        model = after;
      }
      const last = client.getAll(prefix(key));
      await Promise.all(calls);
      expect((await last).kvs[0]?.text, key).toBe(model);
    };
    for (let burst = 0; burst < 15; burst++) await runBurst(`k${burst}/`);
  });

  test("a long burst of writes keeps its order on a server that reorders requests", async () => {
    const client = shuffling(new Random(1));
    const calls = Array.from({ length: 100 }, (_, at) => client.put("k", String(at)));
    const revisions = (await Promise.all(calls)).map(({ revision }) => revision);
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  });

  test("an unlock waits for the writes that it guards on a server that reorders requests", async () => {
    const client = shuffling(new Random(1));
    const lock = await client.lock("lock");
    const write = () => client.txn().when(lock.isOurs).do(op.put("k", "1")).commit();
    const [, , last] = await Promise.all([write(), write(), write(), lock.unlock()]);
    expect(last.succeeded).toBe(true);
  });

  test("an unlock does not spend its time limit on a write that hangs", async () => {
    const reply = withResolvers<never>();
    let skippedMs = 0;
    const clock = { ...systemClock, now: () => systemClock.now() + skippedMs };
    const limits: unknown[] = [];
    const client = store.connect(
      ({ lease }) => ({
        keepsOrder: () => false,
        kv: { put: () => reply.promise },
        lease: {
          leaseRevoke: (request, options) => {
            limits.push(options?.timeoutMs);
            return lease.leaseRevoke(request);
          },
        },
      }),
      clock,
    );
    const lock = await client.lock("lock", { ttlMs: 600_000 });
    const calls = Promise.allSettled([client.put("k", "1"), lock.unlock()]);
    skippedMs = 60_000;
    reply.reject(new Error("timed out"));
    await calls;
    expect(limits[0]).toBeGreaterThan(30_000);
  });

  test("on such a server, a hung write delays only its key, even after the next gives up", async () => {
    const grant = withResolvers();
    const client = store.connect(({ lease }) => ({
      keepsOrder: () => false,
      lease: { leaseGrant: (request) => grant.promise.then(() => lease.leaseGrant(request)) },
    }));
    const first = client.put("k", "first", { ttlMs: 50_000 });
    await expect(client.put("k", "second", { timeoutMs: 20 })).rejects.toMatchObject({
      reason: "deadlineExceeded",
      notExecuted: true,
    });
    const removal = client
      .txn()
      .when(compare.value("k", "=", "first"))
      .do(op.delete("k"))
      .commit();
    await client.put("other", "1");
    expect(await client.get("k", { serializable: true })).toBeUndefined();
    grant.resolve();
    await first;
    expect((await removal).succeeded).toBe(true);
  });

  test.each(["before", "after"])(
    "a write that is called %s another gives up still waits for the read before both",
    async (when) => {
      const release = withResolvers();
      const client = store.connect(({ kv }) => ({
        kv: { ...kv, range: (request) => release.promise.then(() => kv.range(request)) },
      }));
      await client.put("k", "first");
      const read = client.get("k");
      const second = client.put("k", "second", { timeoutMs: 20 });
      const early = when === "before" ? client.put("k", "third") : undefined;
      await expect(second).rejects.toMatchObject({ notExecuted: true });
      const third = early ?? client.put("k", "third");
      await sleep(50);
      release.resolve();
      expect((await read)?.text).toBe("first");
      await third;
    },
  );

  test("an update keeps its place before an earlier call, but lets its own function use the key", async () => {
    const { client } = store;
    const slow = client.update("k", () => sleep(150, "slow"));
    await client.delete("k");
    await slow;
    expect(await client.get("k")).toBeUndefined();

    const count = async () => String(await client.count(prefix("")));
    const results = await Promise.all([client.update("a", count), client.update("b", count)]);
    expect(results.map(({ changed }) => changed)).toEqual([true, true]);
  });

  test("writes that are called while an update's function waits do not overtake it", async () => {
    const { client } = store;
    const [started, fetched] = [withResolvers(), withResolvers<string>()];
    const fill = client.update("k", () => {
      started.resolve();
      return fetched.promise;
    });
    await started.promise;
    const later = [client.update("k", (kv) => `${kv?.text}!`), client.delete("k")] as const;
    // A read may be the function's own, so it passes.
    expect(await client.get("k")).toBeUndefined();
    await sleep(150);
    fetched.resolve("page");
    await Promise.all([fill, ...later]);
    expect([(await later[0]).current?.text, await client.get("k")]).toEqual(["page!", undefined]);
  });

  test.each([0, 1])("a function that writes its own key after %i ms runs again", async (ms) => {
    const { client } = store;
    const change = async (kv: KeyValue | undefined) => {
      if (ms > 0) await sleep(ms);
      if (!kv) await client.put("k", "own");
      return `${kv?.text}!`;
    };
    expect((await client.update("k", change)).current?.text).toBe("own!");
  });

  test("hundreds of range calls in flight keep their order", async () => {
    const { client } = store;
    const keys = Array.from({ length: 300 }, (_, at) => `r${at}/`);
    await Promise.all(keys.flatMap((key) => [client.put(key, "1"), client.delete(prefix(key))]));
    expect(await client.count(prefix("r"))).toBe(0);
  });
});

test("a call that waited behind another during an outage names the outage", async () => {
  await using client = new Client({ endpoints: "unix:/nonexistent/portal.sock", timeoutMs: 500 });
  const calls = [client.put("k", "1"), client.get("k"), client.update("k", append)];
  for (const result of await Promise.allSettled(calls))
    expect(result).toMatchObject({ reason: { reason: "unavailable", notExecuted: true } });
});

test("a call fails if the client's token is undefined", async () => {
  const auth = { token: undefined as never };
  await using client = new Client({ endpoints: "unix:/nonexistent/portal.sock", auth });
  await expect(client.get("k")).rejects.toMatchObject({ reason: "invalidArgument" });
});
