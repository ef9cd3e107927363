import { expect, onTestFinished, test, vi } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Transport } from "../connection/grpc-transport.ts";
import { compare, op } from "../index.ts";
import { Leases } from "../lease/leases.ts";
import { describeStores } from "../testing/test-stores.ts";

const dayMs = 86_400_000;

describeStores("ttl/", (store) => {
  /** Returns a client that records its leases, and whose clocks a test can advance. */
  function recording(kv = (_real: Transport["kv"]): Partial<Transport["kv"]> => ({})) {
    const offsets = { steadyMs: 0, wallMs: 0 };
    const now = () => systemClock.now() + offsets.steadyMs;
    const clock = { ...systemClock, now, wallNow: () => Date.now() + offsets.wallMs };
    const grants = new Map<bigint, number>();
    const client = store.connect(
      (real) => ({
        kv: kv(real.kv),
        lease: {
          leaseGrant: async (request, options) => {
            const response = await real.lease.leaseGrant(request, options);
            grants.set(response.ID, response.TTL);
            return response;
          },
        },
      }),
      clock,
    );
    const alive = async () => (await client.leases.list()).ids.filter((id) => grants.has(id));
    const leaseOf = async (key: string) => (await client.get(key))?.lease ?? 0n;
    return { client, grants, offsets, alive, leaseOf };
  }

  test("the first lease of a key is exact, and a busy key then reuses a slightly longer one", async () => {
    const { client, grants } = recording();
    for (let at = 0; at < 30; at++) await client.put("k", "1", { ttlMs: dayMs });
    await Promise.all(Array.from({ length: 30 }, () => client.put("k", "1", { ttlMs: dayMs })));
    await client.update("k", () => "2", { ttlMs: dayMs });
    expect([...grants.values()]).toEqual([86_400, 86_460]);
  });

  test.each(["steadyMs", "wallMs"] as const)(
    "a lease that would end early is not reused (%s)",
    async (name) => {
      const { client, offsets, leaseOf } = recording();
      for (let at = 0; at < 2; at++) await client.put("k", "1", { ttlMs: dayMs });
      const reused = await leaseOf("k");
      offsets[name] += 60_000;
      await client.put("k", "1", { ttlMs: dayMs });
      expect(await leaseOf("k")).not.toBe(reused);
    },
  );

  test("each put of a transaction gets its own TTL, in any branch and at each commit", async () => {
    const { client, grants, leaseOf } = recording();
    const nested = client.txn().do(op.put("b", "1", { ttlMs: 70_000 }));
    const txn = client
      .txn()
      .when(compare.missing("a"))
      .do(op.put("a", "1", { ttlMs: 50_000 }), nested, op.put("c", "1"))
      .otherwise(op.put("d", "1", { ttlMs: 90_000 }));
    await txn.commit();
    const [a = 0n, b = 0n, c] = await Promise.all([..."abc"].map(leaseOf));
    expect([grants.get(a), grants.get(b), c]).toEqual([50, 70, 0n]);
    await txn.commit();
    expect(grants.get(await leaseOf("d"))).toBeGreaterThanOrEqual(90);
  });

  test("a pipeline succeeds after the client has revoked the lease that it was reusing", async () => {
    const { client, leaseOf } = recording();
    for (const value of "12") await client.put("k", value, { ttlMs: dayMs });
    await client.leases.revoke(await leaseOf("k"));
    const [, last] = await Promise.all([
      client.put("k", "3", { ttlMs: dayMs }),
      client.delete("k"),
    ]);
    expect(last.deleted).toBe(1);
  });

  test("a put that has waited for part of its TTL renews its lease", async () => {
    const { client, offsets, leaseOf } = recording();
    const renew = vi.spyOn(Leases.prototype, "keepAliveOnce");
    onTestFinished(() => renew.mockRestore());
    await client.put("prompt", "1", { ttlMs: dayMs });
    const delayed = client.put("k", "1", { ttlMs: dayMs });
    offsets.wallMs += dayMs / 2;
    await delayed;
    expect(renew.mock.calls.map(([id]) => id)).toEqual([await leaseOf("k")]);
  });

  test("a shorter TTL takes effect", async () => {
    const { client, grants, leaseOf } = recording();
    for (const ttlMs of [dayMs, dayMs, 5_000]) await client.put("k", "1", { ttlMs });
    expect(grants.get(await leaseOf("k"))).toBe(5);
  });

  test("revoking a key's lease spares other keys, and the key can be written again", async () => {
    const { client, leaseOf } = recording();
    for (const key of "abab") await client.put(key, "1", { ttlMs: dayMs });
    await client.leases.revoke(await leaseOf("a"));
    expect([await client.count("a"), await client.count("b")]).toEqual([0, 1]);
    await client.put("a", "2", { ttlMs: dayMs });
    expect(await leaseOf("a")).not.toBe(0n);
  });

  test("keys that share leases need one grant for each thousand", async () => {
    const { client, grants } = recording();
    const options = { ttlMs: dayMs, sharesLease: true };
    await Promise.all(Array.from({ length: 1_200 }, (_, at) => client.put(`k${at}`, "1", options)));
    // The client's first eight keys have exact leases, and the rest can straddle the end of a period.
    const shared = [...grants.values()].filter((seconds) => seconds === 86_460);
    expect([2, 3]).toContain(shared.length);
    expect(grants.size - shared.length).toBe(8);
  });

  test("empty leases are revoked, but not one that another client has put a key on", async () => {
    const { client, alive, leaseOf } = recording();
    await client.put("k0", "1", { ttlMs: dayMs });
    await store.client.put("guest", "1", { lease: await leaseOf("k0") });
    for (let at = 1; at <= 300; at++) await client.put(`k${at % 5}`, "1", { ttlMs: at * dayMs });
    await vi.waitFor(async () => expect((await alive()).length).toBeLessThan(60), patience);
    expect(await client.count({ all: true })).toBe(6);
  });

  test.each([false, true])(
    "short-lived clients revoke the leases of their predecessors (shared: %s)",
    async (sharesLease) => {
      const clients = Array.from({ length: 6 }, () => recording());
      const options = { ttlMs: dayMs, sharesLease };
      for (const { client } of clients) {
        await client.put("a", "1", options);
        await client.update("b", () => "1", options);
        await client.close();
      }
      const { ids } = await store.client.leases.list();
      const left = clients.map(({ grants }) => ids.filter((id) => grants.has(id)).length);
      expect(left).toEqual([0, 0, 0, 0, 0, 2]);
    },
  );

  test("a new client spares a former lease that has keys, or that its holder may use again", async () => {
    const { client, leaseOf } = recording();
    const own = await client.leases.grant({ ttlMs: dayMs });
    await client.put("own", "1", { lease: own });
    for (const key of ["busy", "busy", "host"]) await client.put(key, "1", { ttlMs: dayMs });
    await client.put("guest", "1", { lease: await leaseOf("host") });
    const keys = ["own", "busy", "host"];
    const former = await Promise.all(keys.map(leaseOf));
    for (const key of keys) await store.connect().put(key, "2", { ttlMs: dayMs });
    expect((await client.leases.list()).ids).toEqual(expect.arrayContaining(former));
  });

  test("the lease of a write that may still arrive is not revoked", async () => {
    let late: (() => Promise<unknown>) | undefined;
    const { client } = recording((kv) => ({
      put: async (request, options) => {
        if (late) return kv.put(request, options);
        late = () => kv.put(request);
        throw new StatusError(Status.UNAVAILABLE, "the connection was lost");
      },
    }));
    await expect(client.put("late", "1", { ttlMs: dayMs })).rejects.toThrow("was lost");
    for (let at = 1; at <= 100; at++) await client.put("k", "1", { ttlMs: at * dayMs });
    await late?.();
    expect(await client.count("late")).toBe(1);
  });

  test("a cancelled put does not fail the puts that share its grant", async () => {
    const { client } = store;
    const abort = new AbortController();
    const options = { ttlMs: 50_000, sharesLease: true };
    const first = client.put("a", "1", { ...options, signal: abort.signal });
    const second = client.put("b", "1", options);
    abort.abort();
    await expect(first).rejects.toMatchObject({ reason: "canceled" });
    await second;
    expect([await client.count("a"), await client.count("b")]).toEqual([0, 1]);
  });
});
