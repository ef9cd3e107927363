import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../base/status.ts";
import { Portal } from "../portal.ts";
import { Client, KeptKeys, op } from "./index.ts";

let portal: Portal;
let client: Client;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = portal.client;
});
afterAll(() => portal.close());

/** Bypasses the type checker, to pass values as a JavaScript caller could. */
const js = (value: unknown) => value as never;

test.each<[string, () => unknown]>([
  ["pass a lease", () => client.put("kept", "2", js({ ttl: 5 }))],
  ["timeoutMs of put must be", () => client.put("kept", "2", js({ timeoutMs: "1s" }))],
  ["token of put must be", () => client.put("kept", "2", js({ token: false }))],
  ["instead of the key", () => client.delete("kept", js({ prefix: true }))],
  ['"end" is not', () => client.delete(js({ from: "a", end: "b" }))],
  ["not the name of a file", () => new Client({ endpoints: "a:1", tls: { ca: "ca.pem" } })],
  ["use startRevision", () => client.watch("kept", js({ revision: 1 }))],
  ["ttlMs must be a finite number", () => client.lease(js({ ttl: 5 }))],
  ["is an await missing", () => client.lock("l", js({ lease: Promise.resolve() }))],
  ["a Promise as a step", () => client.txn().do(js(Promise.resolve())).commit()],
  [
    "a step as a condition",
    () =>
      client
        .txn()
        .when(js(op.get("kept")))
        .commit(),
  ],
  ['"isLearner" is not', () => client.cluster.memberAdd([], js({ isLearner: true }))],
  ["Unknown value", () => client.auth.roleGrantPermission("r", js("WRITE"), "kept")],
  ["pass the lease's id", () => client.leases.revoke(js(Promise.resolve()))],
  ["the revision must be a whole number", () => client.kv.compact(js(undefined))],
  ["pass a client", () => new KeptKeys(js({}))],
])("rejects invalid options before sending a request: %s", async (text, call) => {
  const { revision } = await client.put("kept", "1");
  await expect(async () => call()).rejects.toMatchObject({
    reason: "invalidArgument",
    notExecuted: true,
    message: expect.stringContaining(text),
  });
  expect((await client.getAll("kept")).revision).toBe(revision);
});

test("accepts options objects with unknown names and warns once about each", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const shared = { memory: true, port: 80, flags: { "max-txn-op": "1", "max-txn-ops": null } };
  await using member = await Portal.start(js(shared));
  await using other = new Client(js({ endpoints: member.endpoints, region: "west" }));
  for (const key of ["a", "b"]) await other.put(key, "1", js({ timeout: 5 }));
  const told = ["use listen", "--max-txn-op", '"region" is not', "did you mean timeoutMs"];
  expect(warn.mock.calls).toEqual(told.map((text) => [expect.stringContaining(text)]));
  const query = { prefix: "", limit: 1 };
  expect((await other.getAll(query, query)).kvs).toHaveLength(1);
});

test.each(["60000", 0, null, Number.NaN])(
  "accepts loosely typed option values, with a timeout of %s",
  async (timeoutMs) => {
    const { endpoints } = portal;
    await using other = new Client(js({ endpoints, timeoutMs, tls: "", retry: { attempts: "3" } }));
    await using watcher = other.watch("loose", js({ timeoutMs, prevKv: 1 }));
    await watcher.ready;
    await other.put("loose", "1", js({ timeoutMs, ignoreValue: 0, signal: null }));
    expect((await other.get("loose", js({ keysOnly: 1 })))?.value).toHaveLength(0);
    await using lock = await other.lock("loose", js({ timeoutMs, ttlSeconds: "70" }));
    expect(lock.lease.grantedTtlMs).toBe(70_000);
  },
);

test("treats Infinity and 0 as no timeout, and sends nothing after a deadline", async () => {
  for (const timeoutMs of [Number.POSITIVE_INFINITY, 0]) {
    await using other = new Client({
      endpoints: portal.endpoints,
      timeoutMs,
      auth: { name: "a", password: "b" },
    });
    expect(await other.get("none")).toBeUndefined();
  }
  await expect(
    client.put("late", "1", { deadline: new Date(Date.now() - 5) }),
  ).rejects.toMatchObject({
    code: Status.DEADLINE_EXCEEDED,
  });
  expect(await client.get("late")).toBeUndefined();
});

test("rounds ttlMs up to seconds and still accepts the deprecated ttlSeconds", async () => {
  const leases = [
    await client.lease({ ttlMs: 70_001 }),
    await client.lease(71),
    (await client.lock("a", { ttlMs: 71_000 })).lease,
    (await client.lock("b", { ttlSeconds: 71 })).lease,
  ];
  for (const lease of leases)
    expect([lease.grantedTtlMs, lease.grantedTtlSeconds]).toEqual([71_000, 71]);
  for (const keys of [
    new KeptKeys(client, { ttlMs: 71_000 }),
    new KeptKeys({ ttlSeconds: 71 }, { client }),
  ]) {
    await keys.put("mine", "1");
    const id = (await client.get("mine"))?.lease ?? 0n;
    expect((await client.leases.timeToLive(id)).grantedTtlMs).toBe(71_000);
    await keys.close();
  }
});

test("accepts a Set of endpoints, a falsy lease and one object as both range and options", async () => {
  await using other = new Client(js({ endpoints: new Set(portal.endpoints) }));
  for (const lease of [false, 0]) await other.put(`z/${lease}`, "1", js({ lease }));
  const page = { from: "z/", limit: 1, sortBy: "key", order: "descending" } as const;
  expect((await other.getAll(page, page)).kvs).toMatchObject([{ keyText: "z/false", lease: 0n }]);
});
