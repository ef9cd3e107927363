// The contract that the scheduler expects of a `Store`. The suite runs on a Portal member and on
// the in-memory model. Set PORTAL_TEST_STORE to an etcd endpoint, such as "http://127.0.0.1:2379",
// to run it against etcd instead.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { Client, PortalError } from "../../src/client/index.ts";
import { LiveView } from "../../src/client/watch/live-view.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { Portal } from "../../src/portal.ts";
import { ClientStore } from "../../src/scheduler/shared/store/client-store.ts";
import type { Entry, KeyChange, Store } from "../../src/scheduler/shared/store/store.ts";
import { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

interface Fixture {
  readonly open: (electionTtlMs?: number) => Store;
  /** Compacts the store's history up to the current revision. */
  readonly compactHistory: () => Promise<void>;
  readonly close: () => Promise<void>;
}

async function clientFixture(
  endpoints: readonly string[],
  end?: () => Promise<void>,
): Promise<Fixture> {
  const clients: Client[] = [];
  const connect = () => {
    const client = new Client({ endpoints });
    clients.push(client);
    return client;
  };
  return {
    open: (electionTtlMs = 2_000) => new ClientStore(connect(), { electionTtlMs }),
    compactHistory: async () => {
      const client = connect();
      const { revision } = await client.put("forgotten", "");
      await client.kv.compact(revision);
    },
    close: async () => {
      await Promise.all(clients.map((client) => client.close()));
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  "a Portal member": async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
  "the model in memory": async () => {
    const store = new MemoryStore(systemClock);
    return {
      open: (electionTtlMs = 2_000) => store.client({ electionTtlMs }),
      compactHistory: async () => store.forgetHistory(),
      close: async () => {},
    };
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = () => clientFixture([endpoint]);

const text = (entry: Entry | undefined) => entry && Buffer.from(entry.value).toString();

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("scheduler store: %s", (name) => {
  let fixture: Fixture;
  let store: Store;
  let at = "";
  let tests = 0;
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
    store = fixture.open();
  });
  beforeEach(() => {
    at = `test-${process.pid}-${tests++}/`;
  });
  afterAll(() => fixture.close());

  it("reads several prefixes at one revision and returns the values unchanged", async () => {
    const bytes = Uint8Array.of(0, 255, 10);
    const changes = [
      { put: `${at}b/1`, value: "é" },
      { put: `${at}a/1`, value: bytes },
      { put: `${at}c`, value: "no" },
    ];
    const { committed, revision } = await store.commit([], changes);
    expect(committed).toBe(true);
    const snapshot = await store.read([`${at}a/`, `${at}b/`]);
    expect(snapshot.revision).toBeGreaterThanOrEqual(revision);
    expect(snapshot.entries.map(({ key }) => key)).toEqual([`${at}a/1`, `${at}b/1`]);
    expect([...(snapshot.entries[0] as Entry).value]).toEqual([...bytes]);
    expect(text(snapshot.entries[1])).toBe("é");
    expect(snapshot.entries[0]).toMatchObject({ createRevision: revision, modRevision: revision });
  });

  it("reads single keys without treating them as prefixes", async () => {
    const names = [`${at}a`, `${at}ab`, `${at}b`];
    const { revision } = await store.commit(
      [],
      names.map((put) => ({ put, value: put })),
    );
    const snapshot = await store.readKeys([`${at}b`, `${at}missing`, `${at}a`]);
    expect(snapshot.revision).toBeGreaterThanOrEqual(revision);
    expect(snapshot.entries.map(text).sort()).toEqual([`${at}a`, `${at}b`]);
    expect((await store.readKeys([])).entries).toEqual([]);
  });

  it("commits only when all conditions hold", async () => {
    const key = `${at}claim`;
    const first = await store.commit([{ missing: key }], [{ put: key, value: "1" }]);
    expect(await store.commit([{ missing: key }], [{ put: key, value: "2" }])).toMatchObject({
      committed: false,
    });
    const created = { key, createRevision: first.revision };
    const second = await store.commit([created], [{ put: key, value: "3" }]);
    expect(second.committed).toBe(true);
    const old = { key, modRevision: first.revision };
    expect((await store.commit([created, old], [{ delete: key }])).committed).toBe(false);
    const now = { key, modRevision: second.revision };
    expect((await store.commit([created, now], [{ delete: key }])).committed).toBe(true);
    expect((await store.commit([created], [{ put: key, value: "4" }])).committed).toBe(false);
    expect((await store.read([key])).entries).toEqual([]);
  });

  it("rejects a transaction that is too large or changes one key twice", async () => {
    const many = Array.from({ length: 101 }, (_, i) => ({ put: `${at}${i}`, value: "" }));
    await expect(store.commit([], many)).rejects.toThrow(/101.*the limit is 100/);
    const twice = [{ delete: at }, { put: at, value: "" }];
    await expect(store.commit([], twice)).rejects.toBeInstanceOf(PortalError);
    expect((await store.commit([], many.slice(1))).committed).toBe(true);
  });

  it("watches from a revision, delivers each transaction as one batch, and ends when its signal aborts", async () => {
    const start = await store.commit([], [{ put: `${at}x`, value: "0" }]);
    await store.commit(
      [],
      [
        { put: `${at}x`, value: "1" },
        { put: `${at}y`, value: "1" },
      ],
    );
    const stop = new AbortController();
    const seen: KeyChange[][] = [];
    const watching = (async () => {
      for await (const events of store.watch(at, start.revision, stop.signal))
        seen.push([...events]);
    })();
    await vi.waitFor(() => expect(seen.flat()).toHaveLength(2), patience);
    expect(seen[0]).toHaveLength(2);
    const { revision } = await store.commit([], [{ delete: `${at}x` }]);
    await vi.waitFor(() => expect(seen.flat()).toHaveLength(3), patience);
    expect(seen.flat()[2]).toMatchObject({
      type: "delete",
      entry: { key: `${at}x`, modRevision: revision },
    });
    stop.abort();
    await watching;
  });

  it("fails a watch whose start revision is compacted", async () => {
    const { revision } = await store.commit([], [{ put: `${at}x`, value: "0" }]);
    await store.commit([], [{ put: `${at}x`, value: "1" }]);
    await store.commit([], [{ put: `${at}x`, value: "2" }]);
    await fixture.compactHistory();
    const watching = async () => {
      const { signal } = new AbortController();
      for await (const _ of store.watch(at, revision, signal)) break;
    };
    await expect(watching()).rejects.toMatchObject({ reason: "compacted" });
  });

  it("deletes a lease's keys when it expires, and never before safeUntilMs", async () => {
    const lease = await store.grantLease(2_000);
    expect(lease.safeUntilMs).toBeLessThanOrEqual(systemClock.now() + lease.ttlMs);
    await store.commit([], [{ put: `${at}on`, value: "", lease: lease.id }]);
    const safeUntilMs = lease.safeUntilMs;
    await vi.waitFor(() => expect(lease.safeUntilMs).toBeGreaterThan(safeUntilMs), patience);
    lease.release();
    await vi.waitFor(async () => expect((await store.read([at])).entries).toEqual([]), patience);
    expect(systemClock.now()).toBeGreaterThanOrEqual(lease.safeUntilMs);
    expect(lease.lost.aborted).toBe(false); // Releasing a lease does not count as losing it.
    await expect(
      store.commit([], [{ put: `${at}on`, value: "", lease: lease.id }]),
    ).rejects.toMatchObject({ reason: "leaseNotFound" });
  });

  it("resumes a lease by its id until it is revoked", async () => {
    const left = await store.grantLease(3_000);
    await store.commit([], [{ put: `${at}on`, value: "", lease: left.id }]);
    left.release();
    const again = await fixture.open().resumeLease(left.id);
    expect(again).toMatchObject({ id: left.id, ttlMs: left.ttlMs });
    expect(again?.safeUntilMs).toBeGreaterThan(left.safeUntilMs);
    await again?.revoke();
    expect((await store.read([at])).entries).toEqual([]);
    expect(await store.resumeLease(left.id)).toBeUndefined();
  });

  it("notifies the holder when another client revokes its lease", async () => {
    const lease = await store.grantLease(2_000);
    const other = await fixture.open().resumeLease(lease.id);
    await other?.revoke();
    await vi.waitFor(() => expect(lease.lost.aborted).toBe(true), patience);
  });

  it("elects one leader at a time, whose fencing condition holds only while it leads", async () => {
    const { signal } = new AbortController();
    const first = await store.campaign(`${at}planner`, "one", signal);
    const isElected = vi.fn();
    const waiting = fixture.open().campaign(`${at}planner`, "two", signal);
    void waiting.then(isElected);
    expect((await store.commit([first.isOurs], [{ put: `${at}x`, value: "" }])).committed).toBe(
      true,
    );
    await vi.waitFor(
      async () => expect((await store.read([`${at}planner/`])).entries).toHaveLength(2),
      patience,
    );
    expect(isElected).not.toHaveBeenCalled();
    await first.resign();
    const second = await waiting;
    expect((await store.commit([first.isOurs], [{ delete: `${at}x` }])).committed).toBe(false);
    expect((await store.commit([second.isOurs], [{ delete: `${at}x` }])).committed).toBe(true);
    await second.resign();
  });

  it("cancels a campaign when its signal aborts, and removes the candidate", async () => {
    const leading = await store.campaign(`${at}planner`, "one", new AbortController().signal);
    const stop = new AbortController();
    const waiting = fixture.open(neverMs).campaign(`${at}planner`, "two", stop.signal);
    waiting.catch(() => {});
    const candidates = async () => (await store.read([`${at}planner/`])).entries.length;
    await vi.waitFor(async () => expect(await candidates()).toBe(2), patience);
    stop.abort();
    await expect(waiting).rejects.toThrow();
    await vi.waitFor(async () => expect(await candidates()).toBe(1), patience);
    await leading.resign();
  });

  it("keeps a live view up to date across a compaction", async () => {
    await store.commit(
      [],
      [
        { put: `${at}a/1`, value: "1" },
        { put: `${at}b/1`, value: "1" },
      ],
    );
    const seen: string[] = [];
    const view = new LiveView(
      {
        prefixes: [`${at}a/`, `${at}b/`],
        onChange: (changes) => seen.push(...changes.map(({ type, entry }) => type + entry.key)),
      },
      { store: fixture.open() },
    );
    await view.ready;
    expect(text(view.get(`${at}a/1`))).toBe("1");
    await fixture.compactHistory();
    const { revision } = await store.commit(
      [],
      [{ put: `${at}a/2`, value: "2" }, { delete: `${at}b/1` }, { put: `${at}c`, value: "" }],
    );
    expect(await view.reaches(revision, 15_000)).toBe(true);
    expect([...view.under(`${at}a/`).keys()]).toEqual([`${at}a/1`, `${at}a/2`]);
    expect(view.under(`${at}b/`).size).toBe(0);
    const expected = [`put${at}a/1`, `put${at}b/1`, `put${at}a/2`, `delete${at}b/1`];
    expect(seen).toEqual(expected);
    await view.close();
  });
});
