import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { Portal } from "../../portal.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import { ElectionDefinition } from "../../wire/generated/election.ts";
import { Client, type Lock } from "../index.ts";

let portal: Portal;
let client: Client;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = portal.client;
});
afterAll(() => portal.close());

const ttlMs = 600_000;
const countContenders = async (name: string) =>
  (await client.kv.count({ prefix: `${name}/` })).count;
const untilContenders = (name: string, count: number) =>
  expect.poll(() => countContenders(name)).toBe(count);

test("grants a lock in request order, also within a namespace", async () => {
  const space = client.namespace("space/");
  const first = await space.lock("order");
  expect(await space.tryLock("order")).toBeUndefined();
  const order: number[] = [];
  const wait = async (place: number) => {
    await using lock = await space.lock("order");
    if ((await space.txn().when(lock.isOurs).commit()).succeeded) order.push(place);
  };
  const waiting = [];
  for (const place of [2, 3, 4]) {
    waiting.push(wait(place));
    await untilContenders("space/order", place);
  }
  await Promise.all([first.unlock(), ...waiting]);
  expect(order).toEqual([2, 3, 4]);
});

test("removes the key of a cancelled contender whose lease lives on, even after an immediate cancel", async () => {
  await using lease = await client.lease({ ttlMs });
  const abort = new AbortController();
  const locking = client.lock("given-up", { lease, signal: abort.signal });
  abort.abort();
  await expect(locking).rejects.toMatchObject({ code: Status.CANCELLED });
  expect(await countContenders("given-up")).toBe(0);
  await using _held = await client.lock("given-up");
  await expect(client.lock("given-up", { lease, timeoutMs: 20 })).rejects.toMatchObject({
    code: Status.DEADLINE_EXCEEDED,
  });
  expect(await countContenders("given-up")).toBe(1);
});

test("allows a failed unlock to be retried", async () => {
  const lock = await client.lock("again");
  vi.spyOn(lock.lease, "revoke").mockRejectedValueOnce(new Error("away"));
  await expect(lock.unlock()).rejects.toThrow("away");
  await lock.unlock();
  expect(await countContenders("again")).toBe(0);
});

test("tasks that share a lease hold a lock one at a time, also through different clients", async () => {
  await using lease = await client.lease({ ttlMs });
  await using other = new Client({ endpoints: portal.endpoints, namespace: "shared/" });
  const steps: string[] = [];
  const revisions = new Set<number>();
  const task = async (id: number, acquiring: Promise<Lock>) => {
    await using lock = await acquiring;
    steps.push(`enter ${id}`);
    revisions.add(lock.revision);
    expect(await client.tryLock("shared/lock", { lease })).toBeUndefined();
    expect(await countContenders("shared/lock")).toBe(1);
    steps.push(`exit ${id}`);
  };
  await Promise.all([
    task(1, client.lock("shared/lock", { lease })),
    task(2, other.lock("lock", { lease })),
    task(3, client.lock("shared/lock", { lease })),
  ]);
  expect(steps).toEqual(["enter 1", "exit 1", "enter 2", "exit 2", "enter 3", "exit 3"]);
  expect(revisions.size).toBe(3);
});

test("tasks that each take over the same lease exclude each other, until it is released", async () => {
  const granted = await client.lease({ ttlMs });
  const adopted = await client.leases.keepAlive(granted.id);
  const first = await client.lock("adopted", { lease: granted });
  expect(await client.tryLock("adopted", { lease: adopted })).toBeUndefined();
  const waiting = client.lock("adopted", { lease: adopted });
  await first.unlock();
  const second = await waiting;
  adopted.release();
  await using resumed = await client.leases.keepAlive(granted.id);
  expect((await client.lock("adopted", { lease: resumed })).revision).toBe(second.revision);
});

test("a second candidate on the leader's lease neither leads nor changes the leader's value", async () => {
  await using lease = await client.lease({ ttlMs });
  const election = client.election("one-leader");
  const first = await election.campaign("first", { lease });
  await expect(election.campaign("late", { lease, timeoutMs: 20 })).rejects.toMatchObject({
    code: Status.DEADLINE_EXCEEDED,
  });
  const second = election.campaign("second", { lease });
  expect((await election.leader())?.text).toBe("first");
  await first.resign();
  expect((await second).revision).toBeGreaterThan(first.revision);
  expect((await election.leader())?.text).toBe("second");
});

test("a task that waits behind a holder with the same lease fails when the lease or the client ends", async () => {
  const lease = await client.lease({ ttlMs });
  const other = new Client({ endpoints: portal.endpoints });
  await client.lock("ending", { lease });
  const closed = expect(other.lock("ending", { lease })).rejects.toThrow("Client is closed");
  await other.close();
  await closed;
  const lost = expect(client.lock("ending", { lease })).rejects.toThrow("is lost");
  await lease.revoke();
  await lost;
  await expect(client.lock("ending", { lease })).rejects.toThrow("is lost");
});

test("after a failed unlock the next task gets a new key, and a repeated unlock admits no third task", async () => {
  await using lease = await client.lease({ ttlMs });
  const other = new Client({ endpoints: portal.endpoints });
  const first = await other.lock("failed-unlock", { lease });
  await other.close();
  await expect(first.unlock()).rejects.toThrow("Client is closed");
  const second = await client.lock("failed-unlock", { lease });
  expect(second.revision).toBeGreaterThan(first.revision);
  await expect(first.unlock()).rejects.toThrow("Client is closed");
  expect(await client.tryLock("failed-unlock", { lease })).toBeUndefined();
  expect((await client.txn().when(second.isOurs).commit()).succeeded).toBe(true);
});

test("the client and the Election service share one election, and a revoked candidate never leads", async ({
  onTestFinished,
}) => {
  const channel = new Channel(portal.endpoints);
  onTestFinished(() => channel.close());
  const service = createClient(ElectionDefinition, channel);
  const name = Buffer.from("vote");
  const stand = (lease: bigint, value: string) =>
    service.campaign({ name, lease, value: Buffer.from(value) });
  const seen = client.election("vote").observe();
  const next = async () => (await seen.next()).value?.text;
  const [firstSeen, leader] = await Promise.all([next(), client.election("vote").campaign("a")]);
  await leader.proclaim("b");
  expect([firstSeen, await next()]).toEqual(["a", "b"]);
  const [ending, lasting] = [await client.lease({ ttlMs }), await client.lease({ ttlMs })];
  const lost = stand(ending.id, "never").catch((error: Error) => error.message);
  await untilContenders("vote", 2);
  const won = stand(lasting.id, "c");
  await ending.revoke();
  await leader.resign();
  expect(await lost).toBe("election: not leader");
  expect([(await won).leader?.lease, await next()]).toEqual([lasting.id, "c"]);
  await seen.return();
});
