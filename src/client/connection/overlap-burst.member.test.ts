import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { Random } from "../../base/random.ts";
import { systemClock } from "../../io/time/clock.ts";
import { type Client, compare, op } from "../index.ts";
import { describeStores } from "../testing/test-stores.ts";

const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));

describeStores("burst/", (store) => {
  /**
   * Connects to a server that reorders requests. Only its round trips advance the client's clock, whose
   * time limit is a minute.
   */
  function connect(roundTripMs: (nth: number) => number) {
    const random = new Random(1);
    const link = { nowMs: 0, requests: 0 };
    const late =
      <Request, Reply>(stub: (request: Request) => Promise<Reply>) =>
      async (request: Request) => {
        const answeredMs = link.nowMs + roundTripMs(link.requests++);
        const reply = await sleep(random.below(10)).then(() => stub(request));
        link.nowMs = Math.max(link.nowMs, answeredMs);
        return reply;
      };
    const client = store.connect(
      ({ kv }) => ({
        keepsOrder: () => false,
        kv: { put: late(kv.put), txn: late(kv.txn), deleteRange: late(kv.deleteRange) },
      }),
      { ...systemClock, now: () => link.nowMs },
    );
    return { client, link };
  }

  const writes: Record<string, (client: Client, at: number) => Promise<{ revision: number }>> = {
    puts: (client, at) => client.put("k", `${at}`),
    "puts with a TTL": (client, at) => client.put("k", `${at}`, { ttlMs: 3_600_000 }),
    "puts and deletes": (client, at) => (at % 2 ? client.put("k", `${at}`) : client.delete("k")),
    "puts and a few updates": (client, at) =>
      at % 40 === 20 ? client.update("k", () => `${at}`) : client.put("k", `${at}`),
    "puts that keep their lease": (client, at) => client.put("k", `${at}`, { ignoreLease: at > 0 }),
    "transactions with the same fence": (client, at) =>
      client
        .txn()
        .when(compare.missing("stop"))
        .do(op.put("k", `${at}`))
        .commit(),
    transactions: (client, at) =>
      client
        .txn()
        .do(op.put(`row/${at}`, "1"), op.put("k", `${at}`))
        .commit(),
  };
  test.each(Object.entries(writes))(
    "a burst of %s ends in time with its last value",
    async (_, write) => {
      const { client, link } = connect(() => 1_000);
      await Promise.all(times(100, (at) => write(client, at)));
      expect((await client.get("k"))?.text).toBe("99");
      expect(link.nowMs).toBeLessThan(40_000);
    },
  );

  test("every write of a burst is applied, and no read among them finds an older value", async () => {
    const { client, link } = connect(() => 1_000);
    const calls = times(100, (at) => Promise.all([client.put("k", `${at}`), client.get("k")]));
    for (const [at, [, read]] of (await Promise.all(calls)).entries())
      expect(Number(read?.text)).toBeGreaterThanOrEqual(at);
    expect((await client.get("k"))?.version).toBe(100);
    expect(link.nowMs).toBeLessThan(30_000);
  });

  test("a burst ends with its last successful value if some writes give up or are refused", async () => {
    const { client } = connect(() => 1_000);
    const abort = new AbortController();
    const optionsOf = (at: number) => (at % 10 > 6 ? { signal: abort.signal } : {});
    const calls = times(100, (at) => client.put("k", `${at}`, optionsOf(at)));
    abort.abort();
    await Promise.allSettled([...calls, client.put("k", "refused", { lease: 7n })]);
    expect(await client.get("k")).toMatchObject({ text: "96", version: 70 });
  });

  test("a conditional write in a burst finds the value of the write before it", async () => {
    const { client } = connect(() => 1_000);
    const burst = (name: string) => Promise.all(times(50, (at) => client.put("k", name + at)));
    const save = () =>
      client
        .txn()
        .when(compare.value("k", "=", "a49"))
        .do(op.put("k", "saved"))
        .commit();
    const [, saved] = await Promise.all([burst("a"), save(), burst("b")]);
    expect(saved.succeeded).toBe(true);
  });

  test("a burst of transactions whose condition depends on their order keeps it", async () => {
    const { client } = connect(() => 1_000);
    const claim = (at: number) =>
      client
        .txn()
        .when(compare.version("k", "<", 20))
        .do(op.put("k", `${at}`))
        .commit();
    const results = await Promise.all(times(50, claim));
    expect(results.map(({ succeeded }) => succeeded)).toEqual(times(50, (at) => at < 20));
  });

  test("a burst that fits into its time limit keeps its order, even after a pause", async () => {
    const { client } = connect((nth) => (nth === 3 ? 30_000 : 100));
    const results = await Promise.all(times(50, (at) => client.put("k", `${at}`)));
    const revisions = results.map(({ revision }) => revision);
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  });
});
