import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { Random } from "../../../base/random.ts";
import { patience } from "../../../base/testing/patience.ts";
import { Client } from "../../../client/index.ts";
import { Portal } from "../../../portal.ts";
import { Events } from "../../events/events.ts";
import { GroupState } from "./group-state.ts";
import { PortalTopics } from "./portal-topics.ts";

ignoreStalls();

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal?.close());

function connect() {
  const client = new Client({ endpoints: portal.endpoints });
  const topics = new PortalTopics(client, { ttlSeconds: 2 });
  return { client, topics, events: new Events({ topics }) };
}

it("loses no message while members crash, leave and join, and history is compacted", async () => {
  const random = new Random(7);
  const publisher = connect();
  const total = 80;
  const acked = new Map<unknown, number>();
  const twice: unknown[] = [];
  const staying: { close(): Promise<void> }[] = [];

  /** Runs a consumer that crashes, leaves cleanly or keeps running. */
  async function work(fate: "dies" | "leaves" | "stays") {
    const member = connect();
    const stream = member.events.consume("jobs", { group: "g", from: "beginning" });
    if (fate === "stays") staying.push(stream);
    let left = fate === "stays" ? Number.POSITIVE_INFINITY : 5 + random.below(10);
    for (let event = await stream.next(); event; event = await stream.next()) {
      if (--left < 0) break; // Stop while holding an unacknowledged message.
      if (!(await event.ack())) continue;
      if (acked.has(event.value)) twice.push(event.value);
      acked.set(event.value, event.attempt);
    }
    if (fate !== "dies") {
      await stream.close();
      await member.topics.close();
    }
    await member.client.close();
  }

  const leaving = [work("dies"), work("leaves"), work("dies")];
  for (let i = 0; i < total; i++) {
    const id = await publisher.events.publish("jobs", i);
    if (i % 20 === 10) {
      const kv = await publisher.client.get(`/micro/topics/jobs/log/${id}`);
      await publisher.client.kv.compact(kv?.modRevision as number);
    }
  }
  await Promise.all(leaving);
  const last = [work("stays"), work("stays")];
  await vi.waitFor(() => expect(acked.size).toBe(total), patience);
  expect(twice).toEqual([]);
  await Promise.all(staying.map((stream) => stream.close()));
  await Promise.all(last);
  await publisher.topics.close();
  await publisher.client.close();
});

it("deletes the claims of settled messages", async () => {
  const { client, topics, events } = connect();
  const stream = events.consume("small", { group: "g" });
  await stream.ready;
  for (let i = 0; i < 10; i++) await events.publish("small", i);
  for (let i = 0; i < 10; i++) await (await stream.next())?.ack();
  const group = { prefix: "/micro/topics/small/groups/" };
  await vi.waitFor(async () => {
    expect((await client.getAll(group)).kvs.map((kv) => kv.keyText.split("/").at(-2))).toEqual([
      "g",
      "members",
    ]);
  }, patience);
  await stream.close();
  expect((await client.getAll(group)).count).toBe(1);
  await topics.close();
  await client.close();
});

it("assigns each message to one member first, and to any member after a delay", () => {
  const members = ["a", "b", "c"];
  const states = members.map((self) => {
    const state = new GroupState("g", self, 10);
    state.setMembers(members);
    for (let revision = 11; revision < 41; revision++) state.added(`t/${revision}`, revision, 0);
    return state;
  });
  const first = states.map((state) => state.next(0, 4));
  const keys = first.flatMap((next) => ("candidates" in next ? next.candidates : []));
  expect(new Set(keys.map(({ key }) => key)).size).toBe(12);
  const done = { attempt: 1, by: "a", isDone: true, modRevision: 50 };
  for (const state of states) {
    for (let revision = 11; revision < 40; revision++) state.updateClaim(revision, done);
    expect(state.settledUpTo(1_000)).toBe(39);
    expect(state.settledUpTo(5)).toBe(15);
    expect(state.next(1_000, 4)).toMatchObject({ candidates: [{ revision: 40 }] });
    state.updateClaim(40, { attempt: 1, by: "b", isDone: false, modRevision: 51 });
  }
  expect(states[0]?.next(1_000, 4)).toEqual({ waitMs: Number.POSITIVE_INFINITY });
  states[0]?.setMembers(["a", "c"]);
  expect(states[0]?.next(1_000, 4)).toMatchObject({ candidates: [{ revision: 40 }] });
  states[0]?.removed("t/40");
  expect(states[0]?.settledUpTo(1_000)).toBe(40);
});

it("fails pending reads and still closes when its client is closed first", async () => {
  const { client, topics, events } = connect();
  const shared = events.consume("ended", { group: "g" });
  const alone = events.consume("ended");
  await Promise.all([shared.ready, alone.ready]);
  const next = Promise.allSettled([shared.next(), alone.next()]);
  await client.close();
  const closed = { status: "rejected", reason: { reason: "closed" } };
  expect(await next).toMatchObject([closed, closed]);
  await Promise.all([shared.close(), alone.close(), topics.close()]);
});

it("continues after the group's keys are deleted", async () => {
  const { client, topics, events } = connect();
  const stream = events.consume("wiped", { group: "g" });
  await stream.ready;
  await topics.forgetGroup("wiped", "g");
  await events.publish("wiped", 1);
  const event = await stream.next();
  expect(event?.value).toBe(1);
  expect(await event?.ack()).toBe(true);
  await stream.close();
  await topics.close();
  await client.close();
});
