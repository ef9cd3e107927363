import { AsyncLocalStorage } from "node:async_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import type { TxnResponse } from "../../wire/generated/rpc.ts";
import { compare, deleteKey, type KeyValue, op } from "../index.ts";
import { describeStores } from "../testing/test-stores.ts";

const increment = (kv: KeyValue | undefined) => String(Number(kv?.text ?? 0) + 1);
const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));
const outcomes = (calls: Promise<{ current: KeyValue | undefined }>[]) =>
  Promise.all(
    calls.map((call) =>
      call.then(
        ({ current }) => current?.text,
        (error) => error.reason ?? error.message,
      ),
    ),
  );

describeStores("combined/", (store) => {
  const stored = async () => (await store.client.get("n"))?.text;

  /** Returns a client that passes each compare-and-swap, with its number, through `intercept`. */
  function intercepting(
    intercept: (send: () => Promise<TxnResponse>, count: number) => Promise<TxnResponse>,
  ) {
    let count = 0;
    return store.connect(({ kv }) => ({
      kv: {
        txn: async (request, options) =>
          request.compare?.length
            ? intercept(() => kv.txn(request, options), ++count)
            : kv.txn(request, options),
      },
    }));
  }

  test("each caller of combined updates gets its own result and context", async () => {
    const context = new AsyncLocalStorage<number>();
    const update = (at: number) =>
      store.client.update("n", (kv) => {
        if (context.getStore() !== at) return "wrong context";
        if (at === 1) throw new Error("mine");
        return at === 2 ? undefined : at === 4 ? deleteKey : increment(kv);
      });
    const calls = times(6, (at) => context.run(at, update, at));
    expect(await outcomes(calls)).toEqual(["1", "mine", "1", "2", undefined, "1"]);
    const kv = await store.client.get("n");
    expect(kv?.version).toBe(1);
    expect(JSON.stringify((await calls[5])?.current)).toBe(JSON.stringify(kv));
    expect((await calls[2])?.changed).toBe(false);
  });

  test("a replaced pair passes no guard, and the stored one passes all", async () => {
    const { client } = store;
    const results = await Promise.all(times(3, () => client.update("n", increment)));
    expect((await client.get("n"))?.version).toBe(1);
    const passes = async ({ current }: (typeof results)[0]) => {
      const guards = [
        compare.modRevision("n", "=", Number(current?.modRevision)),
        compare.modRevision("n", "<", Number(current?.modRevision) + 1),
        compare.version("n", "=", Number(current?.version)),
      ];
      const all = await Promise.all(guards.map((guard) => client.txn().when(guard).commit()));
      return all.filter(({ succeeded }) => succeeded).length;
    };
    expect(await Promise.all(results.map(passes))).toEqual([0, 0, 3]);
    await client.delete("n");
    const guard = compare.version("n", "=", Number(results[0]?.current?.version));
    expect((await client.txn().when(guard).do(op.put("n", "x")).commit()).succeeded).toBe(false);
  });

  test("a replaced result leads reads and watches to the shared write", async () => {
    const { client } = store;
    await using live = await client.live("");
    const update = () => client.update("n", increment);
    const [{ revision, current }, second, third] = await Promise.all([
      update(),
      update(),
      update(),
    ]);
    expect([second.revision, third.revision]).toEqual([revision, revision]);
    expect([await live.reaches(revision), live.get("n")]).toEqual([true, "3"]);
    expect(await client.get("n", { revision })).toMatchObject({ modRevision: third.revision });
    await using watcher = client.watch("n", { startRevision: Number(current?.modRevision) + 1 });
    expect((await watcher[Symbol.asyncIterator]().next()).value?.kv.text).toBe("3");
  });

  test("combined updates receive and return plain objects with whole numbers", async () => {
    const { client } = store;
    await client.put("n", "0");
    const combined = await Promise.all(times(3, () => client.update("n", increment)));
    const { revision } = await client.getAll("n");
    expect(structuredClone(combined)).toMatchObject([
      { revision, current: { modRevision: revision - 1, version: 1 } },
      { revision, current: { modRevision: revision - 1, version: 1 } },
      { revision, current: { modRevision: revision, version: 2 } },
    ]);
    const cloning = (kv?: KeyValue) => `${BigInt(Number(structuredClone(kv)?.version))}`;
    expect(await outcomes(times(3, () => client.update("n", cloning)))).toEqual(["2", "3", "4"]);
  });

  test("a fractional revision that a program has kept from 0.5.0 keeps its meaning", async () => {
    const { client } = store;
    await client.put("n", "before");
    const revision = (await client.put("n", "shared")).revision - 1 / 2_048;
    expect((await client.get("n", { revision }))?.text).toBe("shared");
    const guarded = client.txn().when(compare.modRevision("n", "=", revision));
    expect((await guarded.commit()).succeeded).toBe(false);
  });

  test("a function that reads the version receives a stored pair", async () => {
    const calls = times(4, () => store.client.update("n", (kv) => `v${kv?.version ?? 0}`));
    expect(await outcomes(calls)).toEqual(["v0", "v1", "v2", "v3"]);
  });

  test("an update does not wait for a later function, which runs once", async () => {
    const { client } = store;
    let runs = 0;
    const first = client.update("n", increment);
    const second = client.update("n", (kv) => first.then(() => `${kv?.text} ${++runs}`));
    const last = client.put("n", "last", { prevKv: true });
    expect(await outcomes([first, second])).toEqual(["1", "1 1"]);
    expect((await last).previous?.text).toBe("1 1");
  });

  test("the time limit of a later update does not cost an earlier one its place", async () => {
    const { client } = store;
    const release = withResolvers<string>();
    const slow = client.update("n", () => release.promise);
    const quick = client.update("n", increment, { timeoutMs: 100 });
    const last = client.put("n", "last");
    expect(await outcomes([quick])).toEqual(["deadlineExceeded"]);
    release.resolve("slow");
    await Promise.all([slow, last]);
    expect(await stored()).toBe("last");
  });

  test("a value or a TTL that the server refuses fails even if the next update replaces it", async () => {
    const { client } = store;
    const calls = [
      client.update("n", () => "x".repeat(1_700_000)),
      client.update("n", () => "1"),
      client.update("n", increment, { ttlMs: 1e15 }),
      client.update("n", increment, { ttlMs: 50_000 }),
    ];
    expect(await outcomes(calls)).toEqual(["requestTooLarge", "1", "leaseTTLTooLarge", "2"]);
  });

  test("each function receives a Buffer of its own, as from a read", async () => {
    await store.client.put("n", "0");
    const inPlace = (kv?: KeyValue) => kv?.value.fill((kv.value as Buffer).readUInt8() + 1);
    const calls = times(3, () => store.client.update("n", inPlace));
    expect(await outcomes(calls)).toEqual(["1", "2", "3"]);
  });

  test("reads between the updates of a busy key do not cost a write each", async () => {
    const { client } = store;
    const pairs = times(200, () => [client.update("n", increment), client.get("n")] as const);
    for (const [at, [, read]] of pairs.entries())
      expect(Number((await read)?.text)).toBeGreaterThan(at);
    expect((await client.get("n"))?.version).toBeLessThanOrEqual(10);
  });

  test("contending clients count every increment once", async () => {
    const callers = times(3, () => store.connect()).flatMap((client) =>
      times(20, async () => {
        const seen = [];
        for (let at = 0; at < 10; at++)
          seen.push(...(await outcomes([client.update("n", increment)])));
        return seen;
      }),
    );
    const all = (await Promise.all(callers)).flat().map(Number);
    expect(all.sort((a, b) => a - b)).toEqual(times(600, (at) => at + 1));
  });

  test("an error that rests on an unconfirmed change is not delivered", async () => {
    const client = intercepting(async (send, count) => {
      if (count === 1) await store.client.put("n", "5");
      return send();
    });
    const refuseOne = (kv: KeyValue | undefined) => {
      if (kv?.text === "1") throw new Error("stale");
      return increment(kv);
    };
    expect(await outcomes([client.update("n", increment), client.update("n", refuseOne)])).toEqual([
      "6",
      "7",
    ]);
  });

  test("an update that joins during a read sees a write that preceded its call", async () => {
    const [read, resume] = [withResolvers(), withResolvers()];
    const client = store.connect(({ kv }) => ({
      kv: {
        range: async (request, options) => {
          const response = await kv.range(request, options);
          read.resolve();
          return resume.promise.then(() => response);
        },
      },
    }));
    const first = client.update("n", () => undefined);
    await read.promise;
    await store.client.put("n", "new");
    const second = client.update("n", () => undefined);
    resume.resolve();
    expect(await outcomes([first, second])).toEqual([undefined, "new"]);
  });

  test("a value that is too large fails only its own update", async () => {
    const change = (at: number) => (at === 7 ? () => "x".repeat(1_700_000) : increment);
    const calls = times(8, (at) => store.client.update("n", change(at)));
    expect((await outcomes(calls)).slice(6)).toEqual(["7", "requestTooLarge"]);
  });

  test("a caller that has given up before the write is left out of it", async () => {
    const { client } = store;
    const abort = new AbortController();
    const calls = [
      client.update("n", increment, { signal: abort.signal }),
      client.update("n", async (kv) => {
        abort.abort();
        return increment(kv);
      }),
    ];
    expect(await outcomes(calls)).toEqual(["canceled", "1"]);
    expect(await stored()).toBe("1");
  });

  test("a caller that gives up during the write does not cancel it for the others", async () => {
    const abort = new AbortController();
    const client = intercepting(async (send) => {
      await sleep(1);
      abort.abort();
      return send();
    });
    const calls = [
      client.update("n", increment, { signal: abort.signal }),
      client.update("n", increment),
    ];
    expect(await outcomes(calls)).toEqual(["outcomeUnknown", "2"]);
  });

  test("a lost reply is unknown only to the writers on etcd", async () => {
    const client = intercepting(async (send, count) => {
      const response = await send();
      if (count === 1) throw new StatusError(Status.UNAVAILABLE, "the connection was lost");
      return response;
    });
    const calls = [increment, increment, () => undefined].map((one) => client.update("n", one));
    const writers = process.env.PORTAL_TEST_STORE
      ? ["outcomeUnknown", "outcomeUnknown"]
      : ["1", "2"];
    expect(await outcomes(calls)).toEqual([...writers, "2"]);
  });

  test("a hung function does not block the others, and a slow one alone runs once", async () => {
    const { client } = store;
    const abort = new AbortController();
    const hung = client.update("n", () => new Promise<string>(() => {}), { signal: abort.signal });
    const later = [client.update("n", increment), client.get("n")];
    await Promise.all(later);
    abort.abort();
    expect(await outcomes([hung])).toEqual(["canceled"]);
    let runs = 0;
    await client.update("n", (kv) => sleep(150 + runs++, increment(kv)));
    expect([runs, await stored()]).toEqual([1, "2"]);
  });

  test("initialTtlMs applies only to a key that the update creates", async () => {
    const { client } = store;
    const hit = () => client.update("n", increment, { initialTtlMs: 50_000 });
    const [first] = await Promise.all([hit(), hit()]);
    const { current } = await hit();
    expect([current?.text, current?.lease]).toEqual(["3", first.current?.lease]);
    expect((await client.leases.timeToLive(current?.lease ?? 0n)).grantedTtlMs).toBe(50_000);
    await client.put("n", "0");
    expect((await hit()).current?.lease).toBe(0n);
  });

  test("a key that expires while the function is slow does not become permanent", async () => {
    await store.connect().put("n", "5", { ttlMs: 50_000 });
    const slow = store.client.update("n", async (kv) => {
      if (kv) await store.connect().leases.revoke(kv.lease);
      return sleep(kv ? 700 : 0, increment(kv));
    });
    const other = store.client.update("n", increment);
    expect((await slow).current?.lease).not.toBe(0n);
    expect((await other).current?.lease).not.toBe(0n);
  });

  test("a key that the previous update has deleted is created anew", async () => {
    const { client } = store;
    await client.put("n", "5", { ttlMs: 50_000 });
    await Promise.all([client.update("n", () => deleteKey), client.update("n", increment)]);
    expect(await client.get("n")).toMatchObject({ text: "1", lease: 0n, version: 1 });
  });

  test.each([
    [false, "noSpace"],
    [true, "outcomeUnknown"],
  ])("a full store's refusal is reported as such (applied: %s)", async (isApplied, reason) => {
    const client = intercepting(async (send, count) => {
      if (count > 1) return send();
      if (isApplied) await send();
      throw new StatusError(EtcdErrors.noSpace.code, EtcdErrors.noSpace.message);
    });
    expect(await outcomes([client.update("n", increment)])).toEqual([reason]);
  });

  test.each([
    [{}, 2_000],
    [{ initialTtlMs: 40_000 }, 40_000],
  ])(
    "a key that expires during an update does not become permanent (%o)",
    async (options, ttlMs) => {
      const client = intercepting(async (send, count) => {
        if (count === 1)
          await store.client.leases.revoke((await store.client.get("n"))?.lease ?? 0n);
        return send();
      });
      await store.connect().put("n", "5", { ttlMs: 50_000 });
      const { current } = await client.update("n", increment, options);
      expect(current?.text).toBe("1");
      expect(current?.lease).not.toBe(0n);
      const times = await client.leases.timeToLive(current?.lease ?? 0n).catch(() => undefined);
      expect(times?.grantedTtlMs ?? 0).toBeLessThanOrEqual(ttlMs);
    },
  );
});
