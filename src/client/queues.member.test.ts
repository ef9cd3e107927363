import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Status } from "../base/status.ts";
import { Portal } from "../portal.ts";
import { Channel } from "../rpc/grpc/client/channel.ts";
import { createClient } from "../rpc/grpc/client/client.ts";
import { ElectionDefinition } from "../wire/generated/election.ts";
import type { Client } from "./index.ts";

let portal: Portal;
let client: Client;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = portal.client;
});
afterAll(() => portal.close());

const ttlMs = 600_000;
const seats = async (name: string) => (await client.kv.count({ prefix: `${name}/` })).count;
const untilSeats = (name: string, count: number) =>
  expect.poll(() => seats(name), { timeout: 30_000 }).toBe(count);

test("a lock goes to those who wait in their order, also in a namespace", async () => {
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
    await untilSeats("space/order", place);
  }
  await Promise.all([first.unlock(), ...waiting]);
  expect(order).toEqual([2, 3, 4]);
});

test("who gives up leaves no seat on a lease that lives on, however early", async () => {
  await using lease = await client.lease({ ttlMs });
  const abort = new AbortController();
  const locking = client.lock("given-up", { lease, signal: abort.signal });
  abort.abort();
  await expect(locking).rejects.toMatchObject({ code: Status.CANCELLED });
  expect(await seats("given-up")).toBe(0);
  await using _held = await client.lock("given-up");
  await expect(client.lock("given-up", { lease, timeoutMs: 20 })).rejects.toMatchObject({
    code: Status.DEADLINE_EXCEEDED,
  });
  expect(await seats("given-up")).toBe(1);
});

test("an unlock that has failed can be tried again", async () => {
  const lock = await client.lock("again");
  vi.spyOn(lock.lease, "revoke").mockRejectedValueOnce(new Error("away"));
  await expect(lock.unlock()).rejects.toThrow("away");
  await lock.unlock();
  expect(await seats("again")).toBe(0);
});

test("client and service stand in one election, in which nobody leads whose lease has ended", async ({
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
  await untilSeats("vote", 2);
  const won = stand(lasting.id, "c");
  await ending.revoke();
  await leader.resign();
  expect(await lost).toBe("election: not leader");
  expect([(await won).leader?.lease, await next()]).toEqual([lasting.id, "c"]);
  await seen.return();
});
