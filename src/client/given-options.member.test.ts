import { afterAll, beforeAll, expect, test } from "vitest";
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

/** What only JavaScript lets through. */
const js = (value: unknown) => value as never;

test.each<[string, () => unknown]>([
  ["give endpoints", () => new Client(js({ hosts: portal.endpoints }))],
  ['"username" is not', () => new Client(js({ auth: { username: "a", password: "b" } }))],
  ["give a lease", () => client.put("kept", "2", js({ ttl: 5 }))],
  ["did you mean timeoutMs", () => client.get("kept", js({ timeout: 5 }))],
  ["timeoutMs of put must be", () => client.put("kept", "2", js({ timeoutMs: "1000" }))],
  ["in the place of the key", () => client.delete("kept", js({ prefix: true }))],
  ['"end" is not', () => client.delete(js({ from: "a", end: "b" }))],
  ["did you mean prevKv", () => op.delete("kept", js({ prev_kv: true }))],
  ["give startRevision", () => client.watch("kept", js({ revision: 1 }))],
  ["did you mean ttlMs", () => client.lock("l", js({ ttl: 5 }))],
  ["did you mean ttlMs", () => client.lease(js({ ttl: 5 }))],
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
  ["no choice", () => client.auth.roleGrantPermission("r", js("WRITE"), "kept")],
  ["give its id", () => client.leases.revoke(js(Promise.resolve()))],
  ["give a revision", () => client.kv.compact(js(undefined))],
  ["give a client", () => new KeptKeys(js({}))],
])("refused before anything is sent: %s", async (text, call) => {
  const { revision } = await client.put("kept", "1");
  await expect(async () => call()).rejects.toMatchObject({
    reason: "invalidArgument",
    notExecuted: true,
    message: expect.stringContaining(text),
  });
  expect((await client.getAll("kept")).revision).toBe(revision);
});

test("an embedded member names the option or flag that it does not have", async () => {
  await expect(Portal.start(js({ memory: true, datadir: "x" }))).rejects.toThrow(
    "did you mean dataDir",
  );
  await expect(Portal.start(js({ memory: true, flags: { "max-txn-op": "1" } }))).rejects.toThrow(
    "--max-txn-op",
  );
});

test("Infinity is no time limit, as 0 is; after a deadline nothing is sent", async () => {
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

test("times to live are milliseconds, rounded up; the names in seconds mean what they meant", async () => {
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
