// The contract that every `Broker` implementation must satisfy. Set PORTAL_TEST_STORE to an etcd
// endpoint to run the suite against etcd instead.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/index.ts";
import type { Broker, BrokerEvent } from "../../src/micro/broker/broker.ts";
import { HttpBroker } from "../../src/micro/broker/http-broker.ts";
import { MemoryBroker } from "../../src/micro/broker/memory-broker.ts";
import { PortalBroker } from "../../src/micro/broker/portal-broker.ts";
import { type Call, currentCall, runWithin } from "../../src/micro/call/call.ts";
import { MemoryRegistry, MemoryServices } from "../../src/micro/registry/memory-registry.ts";
import { MemoryTopics } from "../../src/micro/topics/memory-topics.ts";
import { Portal } from "../../src/portal.ts";

interface Fixture {
  /** Opens a broker on the same topics, as another process would. */
  readonly open: () => Promise<Broker>;
  readonly close: () => Promise<void>;
  /** Whether a queue retains messages while it has no subscribers. */
  readonly retainsMessages: boolean;
}

const fastRetries = { retryDelay: { minMs: 1, maxMs: 20 } };

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const topics = new MemoryTopics();
    return {
      retainsMessages: true,
      open: async () => new MemoryBroker(fastRetries, { topics }),
      close: async () => {},
    };
  },
  http: async () => {
    const services = new MemoryServices();
    return {
      retainsMessages: false,
      open: async () => new HttpBroker(fastRetries, { registry: new MemoryRegistry({ services }) }),
      close: async () => {},
    };
  },
  portal: async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
};

/** Creates an environment in which each broker has its own client connection. */
function clientFixture(endpoints: readonly string[], end?: () => Promise<void>): Fixture {
  const clients: Client[] = [];
  return {
    retainsMessages: true,
    open: async () => {
      const client = new Client({ endpoints });
      clients.push(client);
      return new PortalBroker(fastRetries, { client });
    },
    close: async () => {
      await Promise.all(clients.map((client) => client.close()));
      await end?.();
    },
  };
}
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = async () => clientFixture([endpoint]);

const message = (text: string, headers = {}) => ({ headers, body: Buffer.from(text) });
const textOf = (event: BrokerEvent) => Buffer.from(event.body).toString();

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("broker: %s", (name) => {
  let fixture: Fixture;
  let one: Broker;
  let other: Broker;
  let topic = "";
  let tests = 0;
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
    one = await fixture.open();
    other = await fixture.open();
  });
  beforeEach(() => {
    topic = `orders/é ${process.pid}-${tests++}`;
  });
  afterAll(async () => {
    await one?.close();
    await other?.close();
    await fixture?.close();
  });

  /** Subscribes to the test's topic and collects the events. */
  async function listen(broker: Broker, options = {}) {
    const events: BrokerEvent[] = [];
    const keep = (event: BrokerEvent) => void events.push(event);
    const subscription = await broker.subscribe(topic, keep, options);
    return { events, subscription, texts: () => events.map(textOf) };
  }

  it("delivers every message to every subscriber, unchanged and in order", async () => {
    const first = await listen(one);
    const second = await listen(other);
    const body = Uint8Array.of(0, 255, 10, 13);
    await one.publish(topic, { headers: { "x-kind": "new", empty: "" }, body });
    for (let i = 0; i < 20; i++) await other.publish(topic, message(String(i)));
    for (const { events, texts } of [first, second]) {
      await vi.waitFor(() => expect(events).toHaveLength(21), patience);
      expect(events[0]).toMatchObject({ topic, attempt: 1 });
      expect(events[0]?.headers).toMatchObject({ "x-kind": "new", empty: "" });
      expect(Buffer.from(events[0]?.body ?? [])).toEqual(Buffer.from(body));
      expect(texts().slice(1)).toEqual(Array.from({ length: 20 }, (_, i) => String(i)));
      expect(new Set(events.map(({ id }) => id)).size).toBe(21);
    }
    await Promise.all([first.subscription.close(), second.subscription.close()]);
  });

  it("encodes a string body as UTF-8, and rejects bodies and headers of other types", async () => {
    const { subscription, texts } = await listen(other);
    const publish = (body: unknown) => one.publish(topic, { headers: {}, body: body as never });
    await publish("grüezi");
    await publish("50");
    for (const body of [5, undefined, { a: 1 }]) {
      await expect(publish(body)).rejects.toMatchObject({ code: 3 });
    }
    for (const tenant of [5, undefined]) {
      const numbered = message("a", { tenant });
      await expect(one.publish(topic, numbered)).rejects.toThrow("its header tenant is");
    }
    await vi.waitFor(() => expect(texts()).toEqual(["grüezi", "50"]), patience);
    await subscription.close();
  });

  it("runs each handler in its own async context, outside any call", async () => {
    const storage = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const handle = (event: BrokerEvent) => {
      seen.push(storage.getStore(), currentCall());
      storage.enterWith(textOf(event));
    };
    const subscribing = runWithin({} as Call, () => one.subscribe(topic, handle));
    const subscription = await subscribing;
    for (const text of ["a", "b", "c"]) {
      await storage.run("publisher", () => other.publish(topic, message(text)));
    }
    await vi.waitFor(() => expect(seen).toEqual(Array(6).fill(undefined)), patience);
    await subscription.close();
  });

  it("isolates topics and does not deliver earlier messages", async () => {
    await one.publish(topic, message("before"));
    const { subscription, texts } = await listen(other);
    await one.publish(`${topic}/x`, message("elsewhere"));
    await one.publish(topic, message("after"));
    await vi.waitFor(() => expect(texts()).toEqual(["after"]), patience);
    await subscription.close();
  });

  it("delivers each message to one subscriber of a queue", async () => {
    const members = [
      await listen(one, { queue: "q" }),
      await listen(one, { queue: "q" }),
      await listen(other, { queue: "q" }),
    ];
    const all = await listen(other);
    const sent = Array.from({ length: 30 }, (_, i) => String(i));
    await Promise.all(sent.map((text) => one.publish(topic, message(text))));
    const shared = () => members.flatMap(({ texts }) => texts());
    await vi.waitFor(() => expect(shared().length).toBeGreaterThanOrEqual(30), patience);
    expect(shared().sort()).toEqual([...sent].sort());
    await vi.waitFor(() => expect(all.events).toHaveLength(30), patience);
    for (const { subscription } of [...members, all]) await subscription.close();
  });

  it("redelivers a message within the queue when a handler fails", async () => {
    const seen: string[] = [];
    // `onError` fails too, which must neither close the subscription nor crash the process.
    const onError = vi.fn(() => Promise.reject(new Error("a bug of onError")));
    const handle = async (event: BrokerEvent) => {
      seen.push(textOf(event));
      if (seen.length === 1) throw new Error("not now");
    };
    const options = { queue: "q", onError };
    const subscriptions = [
      await one.subscribe(topic, handle, options),
      await other.subscribe(topic, handle, options),
    ];
    await one.publish(topic, message("a"));
    await vi.waitFor(() => expect(seen).toEqual(["a", "a"]), patience);
    expect(onError).toHaveBeenCalledTimes(1);
    expect(onError).toHaveBeenCalledWith(new Error("not now"), expect.anything());
    for (const subscription of subscriptions) await subscription.close();
  });

  it("lets running handlers finish when a subscription closes, and starts no new ones", async () => {
    let finish = () => {};
    const seen: string[] = [];
    const subscription = await one.subscribe(topic, async (event) => {
      seen.push(textOf(event));
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
      seen.push("done");
    });
    await one.publish(topic, message("a"));
    await vi.waitFor(() => expect(seen).toEqual(["a"]), patience);
    const closed = vi.fn();
    const closing = subscription.close().then(closed);
    await one.publish(topic, message("b")).catch(() => {});
    expect(closed).not.toHaveBeenCalled();
    finish();
    await closing;
    expect(seen).toEqual(["a", "done"]);
  });

  it("lets a handler close its own subscription", async () => {
    const seen: string[] = [];
    const subscription = await one.subscribe(
      topic,
      async (event) => {
        seen.push(textOf(event));
        await subscription.close();
        seen.push("closed");
      },
      { queue: "q" },
    );
    await one.publish(topic, message("a"));
    await vi.waitFor(() => expect(seen).toEqual(["a", "closed"]), patience);
    await subscription.close();
    await other.publish(topic, message("b")).catch(() => {});
    const later = await listen(other, { queue: "q" });
    if (fixture.retainsMessages)
      await vi.waitFor(() => expect(later.texts()).toEqual(["b"]), patience);
    await later.subscription.close();
    expect(seen).toEqual(["a", "closed"]);
  });

  it("runs up to handlersMax handlers concurrently", async () => {
    let running = 0;
    let maxRunning = 0;
    const waiting: (() => void)[] = [];
    const subscription = await one.subscribe(
      topic,
      async () => {
        maxRunning = Math.max(maxRunning, ++running);
        await new Promise<void>((resolve) => waiting.push(resolve));
        running--;
      },
      { handlersMax: 3 },
    );
    const published = Promise.all(
      Array.from({ length: 6 }, (_, i) => one.publish(topic, message(String(i)))),
    );
    for (let i = 0; i < 6; i++) {
      await vi.waitFor(() => expect(waiting.length).toBeGreaterThan(0), patience);
      if (i === 0) await vi.waitFor(() => expect(running).toBe(3), patience);
      waiting.shift()?.();
    }
    await published;
    await subscription.close();
    expect(maxRunning).toBe(3);
  });

  it("rejects invalid arguments, and any use after close", async () => {
    await expect(one.publish("", message("a"))).rejects.toMatchObject({ code: 3 });
    const broker = await fixture.open();
    await broker.subscribe(topic, () => {});
    await broker.close();
    await expect(broker.publish(topic, message("a"))).rejects.toThrow(/closed/);
    await expect(broker.subscribe(topic, () => {})).rejects.toThrow(/closed/);
    // These calls are deliberately not awaited. Vitest fails if they cause an unhandled rejection.
    broker.publish(topic, message("a"));
    broker.subscribe(topic, () => {});
    await new Promise((resolve) => setImmediate(resolve));
    await expect(one.subscribe(topic, "handler" as never)).rejects.toThrow("pass a function");
  });

  it("keeps a queue's unacknowledged messages for the next subscriber", async () => {
    if (!fixture.retainsMessages) return;
    const first = await listen(one, { queue: "q", manualAck: true });
    await one.publish(topic, message("a"));
    await one.publish(topic, message("b"));
    await vi.waitFor(() => expect(first.texts()).toEqual(["a", "b"]), patience);
    await first.events[0]?.ack();
    await first.subscription.close();
    await one.publish(topic, message("c"));
    const second = await listen(other, { queue: "q" });
    await vi.waitFor(() => expect(second.texts().sort()).toEqual(["b", "c"]), patience);
    expect(second.events.find((event) => textOf(event) === "b")?.attempt).toBe(2);
    await second.subscription.close();
  });
});
