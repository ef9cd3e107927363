// The contract of `Events` on every `Topics` implementation. Set PORTAL_TEST_STORE to an etcd
// endpoint to run the suite against etcd instead.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/index.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { defineTopic } from "../../src/micro/contract/contract.ts";
import type {
  ConsumedEvent,
  ConsumeOptions,
  EventStream,
} from "../../src/micro/events/event-stream.ts";
import { Events } from "../../src/micro/events/events.ts";
import { MemoryTopics } from "../../src/micro/topics/memory-topics.ts";
import { PortalTopics } from "../../src/micro/topics/portal/portal-topics.ts";
import type { Topics } from "../../src/micro/topics/topics.ts";
import { Portal } from "../../src/portal.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

interface OpenOptions {
  readonly ttlSeconds?: number;
  readonly ageMsMax?: number;
}

interface Fixture {
  /** Opens the topics as another process would. Their wall clock is ahead by `wall.aheadMs`. */
  readonly open: (options?: OpenOptions) => Topics;
  /** Simulates a crash of the process that uses `topics`, without any cleanup. */
  readonly kill?: (topics: Topics) => Promise<void>;
  readonly close: () => Promise<void>;
}

const maxMessages = 50;
const wall = { aheadMs: 0 };
const clock = { ...systemClock, wallNow: () => Date.now() + wall.aheadMs };
const dayMs = 24 * 60 * 60 * 1_000;

function clientFixture(endpoints: readonly string[], end?: () => Promise<void>): Fixture {
  const clients = new Map<Topics, Client>();
  return {
    open: (options) => {
      const client = new Client({ endpoints });
      const all = { messagesMax: maxMessages, ttlSeconds: 30, ...options };
      const topics = new PortalTopics(all, { client, clock });
      clients.set(topics, client);
      return topics;
    },
    kill: async (topics) => clients.get(topics)?.close(),
    close: async () => {
      await Promise.all([...clients.keys()].map((topics) => topics.close().catch(() => {})));
      await Promise.all([...clients.values()].map((client) => client.close()));
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const topics = new MemoryTopics({ messagesMax: maxMessages }, { clock });
    const open = (options?: OpenOptions) =>
      options ? new MemoryTopics({ messagesMax: maxMessages, ...options }, { clock }) : topics;
    return { open, close: async () => {} };
  },
  portal: async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = async () => clientFixture([endpoint]);

const fastRetries = { retryDelay: { minMs: 1, maxMs: 10 } };

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("events: %s", (name) => {
  let fixture: Fixture;
  let topics: Topics;
  let events: Events;
  let topic = "";
  let tests = 0;
  const streams: EventStream<unknown>[] = [];
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
    topics = fixture.open();
    events = new Events({ topics });
  });
  beforeEach(() => {
    topic = `orders ${process.pid}-${tests++}`;
  });
  afterAll(async () => {
    await Promise.all(streams.map((stream) => stream.close().catch(() => {})));
    await fixture?.close();
  });

  async function consume(options: ConsumeOptions, from = events): Promise<EventStream<unknown>> {
    const stream = from.consume(topic, { ...fastRetries, ...options });
    streams.push(stream);
    await stream.ready;
    return stream;
  }

  async function next(stream: EventStream<unknown>): Promise<ConsumedEvent<unknown>> {
    return (await stream.next()) as ConsumedEvent<unknown>;
  }

  /** Reads and acknowledges the next `count` events, and returns their values. */
  async function values(stream: EventStream<unknown>, count: number): Promise<unknown[]> {
    const found: unknown[] = [];
    while (found.length < count) {
      const event = await next(stream);
      found.push(event.value);
      expect(await event.ack()).toBe(true);
    }
    return found;
  }

  it("redelivers an event that is acknowledged after retry() was called", async () => {
    const stream = await consume({ group: "g" });
    await events.publish(topic, 1);
    const event = await next(stream);
    await event.retry();
    expect(await event.ack()).toBe(false);
    expect(await values(stream, 1)).toEqual([1]);
  });

  it("lets a handler close its consumer", async () => {
    const stream = await consume({ group: "g" });
    for (const value of [1, 2]) await events.publish(topic, value);
    await stream.run(() => stream.close());
    expect(await values(await consume({ group: "g" }), 1)).toEqual([2]);
  });

  it("stores dead letters with group names and headers of the maximum length", async () => {
    const group = "g".repeat(255);
    const stream = await consume({ group });
    await events.publish(topic, 1, { long: "x".repeat(16_340) });
    await (await next(stream)).reject(new Error("no"));
    expect(await events.deadLetters(topic, group)).toHaveLength(1);
  });

  it("replays a dead letter only once, even if it immediately fails again", async () => {
    const stream = await consume({ group: "g" });
    const fail = async () => (await next(stream)).reject(new Error("no"));
    await events.publish(topic, 1);
    await fail();
    const remove = topics.remove.bind(topics);
    vi.spyOn(topics, "remove").mockImplementationOnce((...args) => remove(...args).then(fail));
    expect(await events.replayDeadLetters(topic, "g")).toBe(1);
    expect(await events.deadLetters(topic, "g")).toHaveLength(1);
  });

  it("run() acknowledges handled events, retries failed ones and waits for the handler on stop", async () => {
    const stream = await consume({ group: "g" });
    const stop = new AbortController();
    const seen: unknown[] = [];
    const onError = vi.fn();
    await events.publish(topic, "first");
    await stream.run(
      async ({ value, attempt, retry }) => {
        if (attempt === 1) throw new Error("not yet");
        if (attempt === 2) return retry();
        stop.abort();
        await events.publish(topic, "second");
        seen.push(value);
      },
      { signal: stop.signal, onError, drainMs: Number.POSITIVE_INFINITY },
    );
    expect(seen).toEqual(["first"]);
    expect(onError).toHaveBeenCalledOnce();
    expect(await values(await consume({ group: "g" }), 1)).toEqual(["second"]);
  });

  it("redelivers to the group the events that handlers have not finished at a stop", async () => {
    const stream = await consume({ group: "g" });
    const listeners = process.listenerCount("SIGTERM");
    const signals: AbortSignal[] = [];
    const running = stream.run((_, { signal }) => new Promise(() => signals.push(signal)), {
      handlersMax: 2,
      drainMs: 10,
    });
    for (const n of [1, 2, 3]) await events.publish(topic, n);
    await expect.poll(() => signals).toHaveLength(2);
    await Promise.all([stream.close(), running]);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
    expect(process.listenerCount("SIGTERM")).toBe(listeners);
    expect((await values(await consume({ group: "g" }), 3)).sort()).toEqual([1, 2, 3]);
  });

  it("resumes after a deleted event when the next publisher's clock is behind", async () => {
    const after = await events.publish(topic, "gone");
    wall.aheadMs = -dayMs;
    await events.publish(topic, "later");
    wall.aheadMs = 0;
    await topics.remove(topic, [after]);
    expect(await events.read(topic, { after })).toHaveLength(1);
  });

  it("starts consuming from the beginning, a time, an event or now", async () => {
    const ids: string[] = [];
    for (const n of [0, 1]) ids.push(await events.publish(topic, { n }));
    // Wait for the clock to pass the second event's timestamp.
    await vi.waitFor(async () => {
      const [, second] = await events.read(topic);
      expect(Date.now()).toBeGreaterThan((second as { publishedAtMs: number }).publishedAtMs + 1);
    }, patience);
    const since = new Date();
    const now = await consume({});
    for (const n of [2, 3]) ids.push(await events.publish(topic, { n }));
    expect(new Set(ids).size).toBe(4);
    const all = [{ n: 0 }, { n: 1 }, { n: 2 }, { n: 3 }];
    expect(await values(await consume({ from: "beginning" }), 4)).toEqual(all);
    expect(await values(await consume({ from: since }), 2)).toEqual(all.slice(2));
    const after = ids[0] as string;
    expect(await values(await consume({ from: { after } }), 3)).toEqual(all.slice(1));
    expect(await values(await consume({ from: { after }, group: "late" }), 3)).toEqual(
      all.slice(1),
    );
    expect(await values(now, 2)).toEqual(all.slice(2));
    expect((await events.read(topic)).map(({ id }) => id)).toEqual(ids);
  });

  it("copies bytes of every form, so that later mutations do not affect the event", async () => {
    const bytes = Uint8Array.of(1, 2, 3);
    const one = await consume({});
    const other = await consume({});
    const sent = [bytes, new DataView(bytes.buffer, 1), bytes.buffer];
    const publishing = sent.map((value) => events.publish(topic, value));
    bytes.fill(0);
    await Promise.all(publishing);
    const bodies = async (stream: EventStream<unknown>) => {
      const found: string[] = [];
      for (const _ of sent) {
        const { body, ack } = await next(stream);
        found.push(Buffer.from(body).toString("hex"));
        body.fill(9);
        await ack();
      }
      return found.sort();
    };
    const wanted = ["010203", "010203", "0203"];
    expect(await bodies(one)).toEqual(wanted);
    expect(await bodies(other)).toEqual(wanted);
    const kept = await events.read(topic);
    expect(kept.map(({ body }) => Buffer.from(body).toString("hex")).sort()).toEqual(wanted);
  });

  it("resumes a group at its position and shares the events among its members", async () => {
    const first = await consume({ group: "g" });
    for (let i = 0; i < 6; i++) await events.publish(topic, i);
    expect(await values(first, 3)).toEqual([0, 1, 2]);
    const held = await next(first);
    await first.close();
    expect(await held.ack()).toBe(false);
    const seen = new Set<unknown>();
    const members = [await consume({ group: "g" }), await consume({ group: "g" })];
    const reading = members.map(async (member) => {
      for await (const event of member) {
        expect(seen.has(event.value)).toBe(false);
        seen.add(event.value);
        await event.ack();
      }
    });
    await events.publish(topic, 6);
    await vi.waitFor(() => expect(seen.size).toBe(4), patience);
    expect([...seen].sort()).toEqual([3, 4, 5, 6]);
    await Promise.all(members.map((member) => member.close()));
    await Promise.all(reading);
  });

  it("redelivers an event that is not acknowledged in time", async () => {
    for (const options of [{ group: "g", from: "beginning" as const }, {}]) {
      const stream = await consume({ ...options, ackWaitMs: 50 });
      await events.publish(topic, "slow");
      const first = await next(stream);
      const second = await next(stream);
      expect([first.attempt, second.attempt]).toEqual([1, 2]);
      expect(second).toMatchObject({ id: first.id, value: "slow" });
      expect(await first.ack()).toBe(false);
      await stream.close();
    }
  });

  it("dead-letters an event after too many attempts, and replays it to its group on request", async () => {
    const other = await consume({ group: "other" });
    const stream = await consume({ group: "g", attemptsMax: 3 });
    await events.publish(topic, "bad", { "x-from": "test" });
    for (const attempt of [1, 2, 3]) {
      const event = await next(stream);
      expect(event.attempt).toBe(attempt);
      await event.retry(new Error(`no ${attempt} – really`));
    }
    const [letter] = await events.deadLetters(topic, "g");
    expect(letter?.headers).toMatchObject({
      "x-from": "test",
      "dead-letter-attempts": "3",
      "dead-letter-error": "no 3 ? really",
    });
    expect(await events.replayDeadLetters(topic, "g")).toBe(1);
    const again = await next(stream);
    expect(again).toMatchObject({ attempt: 1, value: "bad", headers: { "x-from": "test" } });
    expect(Object.keys(again.headers).filter((key) => key.startsWith("dead"))).toEqual([]);
    await again.ack();
    expect(await events.deadLetters(topic, "g")).toEqual([]);
    await events.publish(topic, "good");
    expect(await values(other, 2)).toEqual(["bad", "good"]);
  });

  it("dead-letters events that violate the topic's schema instead of delivering them", async () => {
    const orders = defineTopic(topic, z.object({ id: z.number() }));
    const stream = events.consume(orders, { group: "g" });
    await stream.ready;
    await events.publish(topic, { id: "one" });
    await events.publish(orders, { id: 2 });
    const event = await stream.next();
    expect(event?.value.id).toBe(2);
    const [letter] = await events.deadLetters(topic, "g");
    expect(letter?.headers["dead-letter-error"]).toMatch(/id: /);
    await stream.close();
  });

  it("retains only the latest events, up to the limit", async () => {
    const group = await consume({ group: "g" });
    for (let i = 0; i < 120; i++) await events.publish(topic, i);
    const kept = await events.read(topic, "beginning", 1_000);
    expect(kept.length).toBeGreaterThanOrEqual(maxMessages);
    expect(kept.length).toBeLessThanOrEqual(maxMessages * 1.2);
    const late = await consume({ from: "beginning" });
    const first = (await values(late, 1))[0] as number;
    expect(first).toBe(120 - kept.length);
    expect((await values(group, 1))[0]).toBe(first);
  });

  it("retains the latest events regardless of the publishers' clocks", async () => {
    const publish = async (count: number, aheadMs: number) => {
      wall.aheadMs = aheadMs;
      for (let i = 0; i < count; i++) await events.publish(topic, sent++);
      wall.aheadMs = 0;
    };
    const kept = async () => {
      const found = await events.read(topic, "beginning", 1_000);
      return found.map(({ body }) => Number(Buffer.from(body).toString()));
    };
    let sent = 0;
    await publish(9, 0);
    await publish(10, 2 * dayMs);
    await publish(10, -400 * dayMs);
    expect(await kept()).toEqual(Array.from({ length: 29 }, (_, i) => i));
    await publish(40, 0);
    const latest = await kept();
    expect(latest.length).toBeGreaterThanOrEqual(maxMessages);
    expect(latest).toEqual(Array.from(latest, (_, i) => sent - latest.length + i));
    expect(latest.length).toBeLessThanOrEqual(maxMessages * 1.2);
  });

  it("resumes after a deleted event whose publisher's clock was ahead", async () => {
    wall.aheadMs = 2 * dayMs;
    const after = await events.publish(topic, "gone");
    wall.aheadMs = 0;
    const next = await events.publish(topic, "next");
    await topics.remove(topic, [after]);
    expect(await events.read(topic, { after })).toMatchObject([{ id: next }]);
  });

  it("deletes expired events, even if the publisher's clock is wrong", async () => {
    const short = fixture.open({ ageMsMax: 100 });
    const publisher = new Events({ topics: short });
    for (const aheadMs of [0, 2 * dayMs, -2 * dayMs]) {
      wall.aheadMs = aheadMs;
      await publisher.publish(topic, aheadMs);
    }
    wall.aheadMs = 0;
    await vi.waitFor(async () => expect(await publisher.read(topic)).toEqual([]), patience);
  });

  it("ends the iteration when the signal aborts, and releases unacknowledged events", async () => {
    const stop = new AbortController();
    const stream = await consume({ group: "g", signal: stop.signal, ackWaitMs: neverMs });
    await events.publish(topic, "a");
    const seen: unknown[] = [];
    const reading = (async () => {
      for await (const event of stream) seen.push(event.value);
    })();
    await vi.waitFor(() => expect(seen).toEqual(["a"]), patience);
    stop.abort();
    await reading;
    expect(await values(await consume({ group: "g" }), 1)).toEqual(["a"]);
  });

  it("redelivers the events of a crashed consumer to the rest of its group", async () => {
    if (!fixture.kill) return;
    const crashingTopics = fixture.open({ ttlSeconds: 2 });
    const dying = await consume({ group: "g" }, new Events({ topics: crashingTopics }));
    await events.publish(topic, "a");
    expect((await next(dying)).value).toBe("a");
    const other = await consume({ group: "g" });
    await fixture.kill(crashingTopics);
    const event = await next(other);
    expect(event).toMatchObject({ value: "a", attempt: 2 });
    await event.ack();
  });

  it("causes no unhandled rejection when a late acknowledgement is not awaited", async () => {
    if (!fixture.kill) return;
    const crashingTopics = fixture.open();
    const consumer = await consume({ group: "g" }, new Events({ topics: crashingTopics }));
    await events.publish(topic, "a");
    await events.publish(topic, "b");
    const [first, second] = [await next(consumer), await next(consumer)];
    await fixture.kill(crashingTopics);
    // Vitest fails when a rejection is left unhandled.
    first.ack();
    await new Promise((resolve) => setImmediate(resolve));
    await expect(second.ack()).rejects.toMatchObject({ reason: "closed" });
  });
});
