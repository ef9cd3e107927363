// The contract that every `Sync` implementation must satisfy. Set PORTAL_TEST_STORE to an etcd
// endpoint to run the suite against etcd instead.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/index.ts";
import { MemorySync } from "../../src/micro/sync/memory-sync.ts";
import { PortalSync } from "../../src/micro/sync/portal-sync.ts";
import type { Sync } from "../../src/micro/sync/sync.ts";
import { Portal } from "../../src/portal.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

interface Fixture {
  readonly open: () => Sync;
  /** Revokes all locks and leaderships without their holders' involvement. */
  readonly revokeAll: () => Promise<void>;
  readonly close: () => Promise<void>;
}

function clientFixture(endpoints: readonly string[], end?: () => Promise<void>): Fixture {
  const client = new Client({ endpoints });
  return {
    open: () => new PortalSync({ prefix: `/sync-${process.pid}/` }, { client }),
    revokeAll: async () => {
      const { kvs } = await client.getAll({ prefix: `/sync-${process.pid}/` });
      for (const { lease } of kvs) await client.leases.revoke(lease);
    },
    close: async () => {
      await client.close();
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const sync = new MemorySync();
    return { open: () => sync, revokeAll: () => sync.close(), close: async () => {} };
  },
  portal: async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = async () => clientFixture([endpoint]);

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("sync: %s", (name) => {
  let fixture: Fixture;
  let one: Sync;
  let other: Sync;
  let task = "";
  let tests = 0;
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
    one = fixture.open();
    other = fixture.open();
  });
  beforeEach(() => {
    task = `reports/${tests++}`;
  });
  afterAll(() => fixture?.close());

  it("grants a lock to one holder at a time, in request order", async () => {
    const first = await one.lock(task);
    expect(first).toMatchObject({ held: true });
    expect(await other.tryLock(task)).toBeUndefined();
    const order: string[] = [];
    const second = other.lock(task).then((lock) => {
      order.push("second");
      return lock;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(order).toEqual([]);
    await first.unlock();
    expect(first.held).toBe(false);
    expect((await second).revision).toBeGreaterThan(first.revision);
    await (await second).unlock();
    const third = await other.tryLock(task);
    expect(third?.held).toBe(true);
    await third?.unlock();
  });

  it("stops waiting and leaves the queue when the signal aborts", async () => {
    const first = await one.lock(task);
    const stop = new AbortController();
    const waiting = other.lock(task, { signal: stop.signal, ttlSeconds: neverMs / 1_000 });
    waiting.catch(() => {});
    stop.abort();
    await expect(waiting).rejects.toThrow();
    await first.unlock();
    const next = await other.lock(task);
    await next.unlock();
  });

  it("elects one leader, and the next candidate when the leader resigns", async () => {
    expect(await one.leader(task)).toBeUndefined();
    const first = await one.lead(task, "one");
    const second = other.lead(task, "two");
    expect(await other.leader(task)).toBe("one");
    await first.resign();
    const leadership = await second;
    expect(await one.leader(task)).toBe("two");
    expect(leadership.revision).toBeGreaterThan(first.revision);
    // A lock is independent of an election with the same name.
    await (await one.lock(task)).unlock();
    await leadership.resign();
    expect(await one.leader(task)).toBeUndefined();
  });

  it("aborts the holder's signal when a lock or a leadership is lost", async () => {
    const lock = await one.lock(task, { ttlSeconds: 2 });
    const leadership = await one.lead(task, "one", { ttlSeconds: 2 });
    await fixture.revokeAll();
    await vi.waitFor(() => {
      expect(lock.signal.aborted).toBe(true);
      expect(leadership.signal.aborted).toBe(true);
    }, patience);
    expect([lock.held, leadership.held]).toEqual([false, false]);
  });
});
