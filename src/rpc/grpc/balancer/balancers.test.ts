import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { HashRing } from "../../../base/collections/hash-ring.ts";
import { hashText } from "../../../base/text/hash-text.ts";
import type { Channel, ChannelOptions } from "../client/channel.ts";
import { Metadata } from "../metadata.ts";
import type { ResolvedEndpoint, ResolverListener } from "../resolver/resolver.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import { answerText, ask, MemoryServices, settle } from "../testing/memory-services.ts";
import { SpreadBalancer } from "./spread-balancer.ts";

let services: MemoryServices;
let listener: ResolverListener;

beforeEach(() => {
  services = new MemoryServices();
});
afterEach(() => services.close());

/** Opens a channel and connects it to servers that respond with their own address. */
async function open(
  endpoints: readonly (string | ResolvedEndpoint)[],
  options: ChannelOptions,
): Promise<Channel> {
  const list = endpoints.map((one) => (typeof one === "string" ? { address: one } : one));
  for (const { address } of list) services.serve(address);
  const channel = services.open("list:x", {
    ...options,
    resolvers: {
      list(_target, itsListener) {
        listener = itsListener;
        itsListener.onResolved({ endpoints: list });
        return { resolveNow() {}, close() {} };
      },
    },
  });
  channel.connect();
  await settle();
  return channel;
}

/** Makes the calls and counts how many each server answered. */
async function count(channel: Channel, calls: number): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const answers = await Promise.all(Array.from({ length: calls }, () => ask(channel)));
  for (const answer of answers) counts[answer] = (counts[answer] ?? 0) + 1;
  return counts;
}

describe("pick_first", () => {
  it("sticks to the first endpoint that connects, and tries the next in parallel when one is slow", async () => {
    services.serve("b:1");
    const connect = services.connect.bind(services);
    services.connect = (options) =>
      options.host === "a" ? new Promise(() => {}) : connect(options);
    const channel = services.open(["a:1", "b:1"]);
    const answer = ask(channel);
    await settle();
    expect(channel.state).toBe("CONNECTING");
    services.clock.advance(250);
    expect(await answer).toBe("b:1");
    expect(await count(channel, 10)).toEqual({ "b:1": 10 });
  });

  it("shuffles the endpoints when shuffleAddressList is set", async () => {
    const addresses = Array.from({ length: 8 }, (_, i) => `s${i}:1`);
    for (const address of addresses) services.serve(address);
    const balancer = { pick_first: { shuffleAddressList: true } };
    const chosen = new Set<string>();
    for (let i = 0; i < 10; i++) chosen.add(await ask(services.open(addresses, { balancer })));
    expect(chosen.size).toBeGreaterThan(2);
  });
});

describe("round_robin", () => {
  it("spreads calls evenly", async () => {
    const channel = await open(["a:1", "b:1", "c:1"], { balancer: "round_robin" });
    expect(await count(channel, 300)).toEqual({ "a:1": 100, "b:1": 100, "c:1": 100 });
  });
});

describe("weighted_round_robin", () => {
  it("spreads calls in proportion to the weights, including after they change", async () => {
    const endpoints = [{ address: "a:1", weight: 3 }, { address: "b:1" }];
    const channel = await open(endpoints, { balancer: "weighted_round_robin" });
    const before = await count(channel, 400);
    expect(before["a:1"]).toBeGreaterThanOrEqual(299);
    expect(before["a:1"]).toBeLessThanOrEqual(301);
    listener.onResolved({
      endpoints: [{ address: "a:1" }, { address: "b:1", weight: 9 }],
    });
    const after = await count(channel, 400);
    expect(after["b:1"]).toBeGreaterThanOrEqual(359);
    expect(after["b:1"]).toBeLessThanOrEqual(361);
    expect(services.connects.length).toBe(2);
  });
});

describe("least_request", () => {
  it("avoids an endpoint with many calls in flight", async () => {
    const channel = await open(["a:1", "b:1", "c:1"], { balancer: "least_request" });
    const held: (() => void)[] = [];
    services.serve("a:1", (call) => held.push(() => answerText(call, "a:1")));
    services.cut("a:1");
    await settle();
    const slow = Array.from({ length: 30 }, () => ask(channel));
    await settle();
    const before = held.length;
    expect(before).toBeGreaterThan(3);
    for (let i = 0; i < 100; i++) {
      // The two sampled endpoints are always distinct, so the busy one always loses.
      expect(await ask(channel)).not.toBe("a:1");
    }
    expect(held.length).toBe(before);
    for (const answer of held) answer();
    await Promise.all(slow);
  });
});

describe("ring_hash", () => {
  const keys = Array.from({ length: 200 }, (_, i) => `user-${i}`);

  it("sends a key to the same endpoint, whether it comes from a call option or a header", async () => {
    const balancer = { ring_hash: { requestHashHeader: "x-user" } };
    const channel = await open(["a:1", "b:1", "c:1"], { balancer });
    const byOption = await Promise.all(keys.map((hashKey) => ask(channel, { hashKey })));
    const byHeader = await Promise.all(
      keys.map((key) => ask(channel, { metadata: new Metadata({ "x-user": key }) })),
    );
    expect(new Set(byOption).size).toBe(3);
    expect(byHeader).toEqual(byOption);
    expect(Object.keys(await count(channel, 100)).length).toBe(3);

    services.stop("b:1");
    await settle();
    const without = await Promise.all(keys.map((hashKey) => ask(channel, { hashKey })));
    expect(without).not.toContain("b:1");
    const moved = keys.filter((_, i) => without[i] !== byOption[i]);
    expect(moved.length).toBe(byOption.filter((one) => one === "b:1").length);
  });

  it("divides the ring by weight, and moves few keys when an endpoint is added", () => {
    const owners = Array.from({ length: 10 }, (_, i) => ({
      name: `o${i}`,
      weight: i === 0 ? 3 : 1,
    }));
    const owned = (ring: HashRing, key: string) => ring.ownerAt(ring.find(hashText(key)));
    const many = Array.from({ length: 12_000 }, (_, i) => `key-${i}`);
    const ring = new HashRing(owners);
    const shares = new Array<number>(10).fill(0);
    for (const key of many) shares[owned(ring, key)] = (shares[owned(ring, key)] as number) + 1;
    expect(shares[0]).toBeGreaterThan(2_200);
    for (const share of shares.slice(1)) expect(Math.abs(share - 1_000)).toBeLessThan(350);
    const larger = new HashRing([...owners, { name: "new", weight: 1 }]);
    const moved = many.filter((key) => owned(ring, key) !== owned(larger, key)).length;
    expect(moved).toBeLessThan(2_000);
  });
});

describe("a custom balancer", () => {
  it("is selected by name and receives its config", async () => {
    const seen: unknown[] = [];
    const options: ChannelOptions = {
      balancer: { last: { loud: true } },
      balancers: {
        last(config) {
          seen.push(config);
          let last: Subchannel | undefined;
          return new SpreadBalancer({
            update(ready) {
              last = ready.at(-1);
            },
            pick: () => last,
          });
        },
      },
    };
    const channel = await open(["a:1", "b:1"], options);
    expect(await count(channel, 10)).toEqual({ "b:1": 10 });
    expect(seen).toEqual([{ loud: true }]);
    expect(() => services.open(["a:1"], { balancer: "lost" })).toThrow(
      "known balancers: pick_first",
    );
  });
});
