// The contract that every node selection strategy must satisfy, and the distinctive behaviour of
// each strategy.

import { beforeEach, describe, expect, it } from "vitest";
import { Random } from "../../src/base/random.ts";
import { Status, type StatusCode, StatusError } from "../../src/base/status.ts";
import { ManualClock } from "../../src/io/testing/manual-clock.ts";
import { MemoryRegistry } from "../../src/micro/registry/memory-registry.ts";
import type { ServiceNode } from "../../src/micro/registry/registry.ts";
import { byEndpoint, byLabel, byVersion } from "../../src/micro/selector/filters.ts";
import { NodeSelector } from "../../src/micro/selector/node-selector.ts";
import type { SelectOptions } from "../../src/micro/selector/selector.ts";
import { type StrategyName, strategies } from "../../src/micro/selector/strategies.ts";

const service = "greeter";

class Fixture {
  readonly registry = new MemoryRegistry();
  readonly clock = new ManualClock();
  readonly selector: NodeSelector;

  constructor(strategy: StrategyName) {
    const random = new Random(7);
    this.selector = new NodeSelector(
      { strategy },
      { registry: this.registry, clock: this.clock, random: () => random.float() },
    );
  }

  async start(ids: readonly string[], version = "1", zone = "eu"): Promise<void> {
    const endpoints = [{ name: `hello${version}`, metadata: {} }];
    const nodes = ids.map((id) => ({ id, address: `${id}:80`, metadata: { zone } }));
    await this.registry.register({ name: service, version, metadata: {}, endpoints, nodes });
  }

  async stop(id: string): Promise<void> {
    const nodes = [{ id, address: "", metadata: {} }];
    await this.registry.deregister({
      name: service,
      version: "1",
      metadata: {},
      endpoints: [],
      nodes,
    });
  }

  async pick(options?: SelectOptions): Promise<ServiceNode> {
    return (await this.selector.select(service, options))();
  }

  /** Makes `calls` sequential calls that each take `latencyMs`, and counts the calls per node. */
  async spread(calls: number, options?: SelectOptions, latencyMs = (_id: string) => 10) {
    const counts: Record<string, number> = {};
    for (let i = 0; i < calls; i++) {
      const node = await this.pick(options);
      counts[node.id] = (counts[node.id] ?? 0) + 1;
      this.selector.mark(service, node, { type: "started" });
      this.clock.advance(latencyMs(node.id));
      this.end(node, latencyMs(node.id));
    }
    return counts;
  }

  end(node: ServiceNode, latencyMs: number, code?: StatusCode): void {
    const error = code === undefined ? {} : { error: new StatusError(code, "failed") };
    this.selector.mark(service, node, { type: "ended", latencyMs, ...error });
  }

  fail(node: ServiceNode, code: StatusCode): void {
    this.selector.mark(service, node, { type: "started" });
    this.end(node, 1, code);
  }
}

const names = Object.keys(strategies) as StrategyName[];
const keys = Array.from({ length: 400 }, (_, i) => `user-${i}`);

describe.each(names)("selector: %s", (strategy) => {
  let fixture: Fixture;
  beforeEach(() => {
    fixture = new Fixture(strategy);
  });

  it("returns every node once before repeating one", async () => {
    await fixture.start(["a", "b", "c"]);
    const next = await fixture.selector.select(service, { key: "k" });
    const picked = [next(), next(), next()].map(({ id }) => id);
    expect(picked.sort()).toEqual(["a", "b", "c"]);
    expect(["a", "b", "c"]).toContain(next().id);
  });

  it("uses all registered nodes, adds new ones immediately and drops deregistered ones", async () => {
    await fixture.start(["a", "b"]);
    const use = async () => {
      const ids = new Set<string>();
      for (const key of keys) {
        const node = await fixture.pick({ key });
        fixture.clock.advance(1);
        fixture.selector.mark(service, node, { type: "started" });
        fixture.end(node, 1);
        ids.add(node.id);
      }
      return [...ids].sort();
    };
    expect(await use()).toEqual(["a", "b"]);
    await fixture.start(["c"]);
    expect(await use()).toEqual(["a", "b", "c"]);
    await fixture.stop("a");
    expect(await use()).toEqual(["b", "c"]);
  });

  it("does not retry on a node that has since been deregistered", async () => {
    await fixture.start(["a", "b", "c"]);
    const next = await fixture.selector.select(service, { key: "k" });
    const first = next();
    const gone = ["a", "b", "c"].find((id) => id !== first.id) as string;
    await fixture.stop(gone);
    await fixture.pick();
    expect(next().id).not.toBe(gone);
  });

  it("ejects an unreachable node immediately, and later probes it with a single call", async () => {
    await fixture.start(["a", "b"]);
    const dead = await fixture.pick({ key: "k" });
    fixture.fail(dead, Status.UNAVAILABLE);
    expect(await fixture.spread(50, { key: "k" }, () => 1)).not.toHaveProperty(dead.id);
    fixture.clock.advance(1_000);
    const tries = async () => {
      const ids = await Promise.all(keys.map(async (key) => (await fixture.pick({ key })).id));
      return ids.filter((id) => id === dead.id).length;
    };
    expect(await tries()).toBe(1);
    fixture.fail(dead, Status.UNAVAILABLE);
    fixture.clock.advance(1_500); // The ejection time has doubled.
    expect(await tries()).toBe(0);
    fixture.clock.advance(500);
    expect(await tries()).toBe(1);
    fixture.end(dead, 1); // The node has recovered and takes over when the other one fails.
    const other = dead.id === "a" ? "b" : "a";
    fixture.fail({ id: other, address: `${other}:80`, metadata: {} }, Status.UNAVAILABLE);
    expect(await tries()).toBe(keys.length);
  });

  it("ejects a node after consecutive server errors, but not after caller errors", async () => {
    await fixture.start(["a", "b"]);
    const bad = await fixture.pick({ key: "k" });
    const isUsed = async (pauseMs: number) => {
      for (const key of keys) {
        const node = await fixture.pick({ key });
        if (node.id === bad.id) return true;
        fixture.selector.mark(service, node, { type: "started" });
        fixture.end(node, 100);
        fixture.clock.advance(pauseMs);
      }
      return false;
    };
    for (let i = 0; i < 20; i++) fixture.fail(bad, Status.INVALID_ARGUMENT);
    for (let i = 0; i < 4; i++) fixture.fail(bad, Status.INTERNAL);
    fixture.end(bad, 1);
    for (let i = 0; i < 4; i++) fixture.fail(bad, Status.INTERNAL);
    expect(await isUsed(1_000)).toBe(true);
    fixture.fail(bad, Status.INTERNAL);
    expect(await isUsed(1)).toBe(false);
    fixture.selector.reset(service);
    expect(await isUsed(1)).toBe(true);
  });

  it("falls back to ejected nodes when no others remain", async () => {
    await fixture.start(["a", "b"]);
    for (const id of ["a", "b"]) {
      fixture.fail({ id, address: `${id}:80`, metadata: {} }, Status.UNAVAILABLE);
    }
    const next = await fixture.selector.select(service);
    expect([next().id, next().id].sort()).toEqual(["a", "b"]);
  });

  it("returns only nodes that pass all filters", async () => {
    await fixture.start(["a", "b"], "1", "eu");
    await fixture.start(["c"], "1", "us");
    await fixture.start(["d"], "2", "eu");
    const ids = async (...filters: NonNullable<SelectOptions["filters"]>) =>
      Object.keys(await fixture.spread(60, { filters })).sort();
    expect(await ids(byVersion("2"))).toEqual(["d"]);
    expect(await ids(byEndpoint("hello2"))).toEqual(["d"]);
    expect(await ids(byLabel("zone", "us"))).toEqual(["c"]);
    const none = fixture.selector.select(service, { filters: [byVersion("2"), byLabel("a", "b")] });
    await expect(none).rejects.toMatchObject({
      code: Status.NOT_FOUND,
      message: expect.stringContaining("3 of version 1, 1 of version 2"),
    });
  });

  it("names the registry and its services when a service is not found", async () => {
    await fixture.start(["a"]);
    await expect(fixture.selector.select("greter")).rejects.toMatchObject({
      code: Status.NOT_FOUND,
      message: expect.stringMatching(/"greter" in the memory registry: it lists greeter\. /),
    });
  });
});

describe("selector strategies", () => {
  it("round robin keeps its position across calls and membership changes", async () => {
    const fixture = new Fixture("roundRobin");
    await fixture.start(["a", "b", "c"]);
    const ids = async (count: number) => {
      const picked = [];
      for (let i = 0; i < count; i++) picked.push((await fixture.pick()).id);
      return picked.join("");
    };
    expect(await ids(4)).toBe("abca");
    await fixture.start(["d"]);
    expect(await ids(5)).toBe("dbcad");
    await fixture.stop("b");
    expect(await ids(4)).toBe("cadc");
  });

  it("leastLoaded avoids busy nodes, and latency avoids slow nodes but probes them again later", async () => {
    const loaded = new Fixture("leastLoaded");
    await loaded.start(["a", "b"]);
    const busy = await loaded.pick();
    loaded.selector.mark(service, busy, { type: "started" });
    expect(await loaded.spread(20)).not.toHaveProperty(busy.id);

    const timed = new Fixture("latency");
    await timed.start(["slow", "fast"]);
    const latencyMs = (id: string) => (id === "slow" ? 200 : 5);
    const { slow = 0, fast = 0 } = await timed.spread(500, {}, latencyMs);
    expect(slow).toBeGreaterThan(0);
    expect(fast).toBeGreaterThan(20 * slow);
    timed.clock.advance(120_000);
    // The slow node is now as fast as the other. The selector only learns this by probing it.
    const after = await timed.spread(20_000, {}, () => 5);
    expect(after.slow).toBeGreaterThan(2_000);
  });

  it("hash maps a key to a stable node, and moves few keys when the nodes change", async () => {
    const fixture = new Fixture("hash");
    const ids = Array.from({ length: 10 }, (_, i) => `node-${i}`);
    await fixture.start(ids);
    const assignments = async () => {
      const found = new Map<string, string>();
      for (const key of keys) found.set(key, (await fixture.pick({ key })).id);
      return found;
    };
    const before = await assignments();
    expect(await assignments()).toEqual(before);
    for (const id of ids) {
      const share = [...before.values()].filter((at) => at === id).length;
      expect(share).toBeGreaterThan(15);
      expect(share).toBeLessThan(70);
    }
    await fixture.stop("node-3");
    const without = await assignments();
    for (const key of keys) {
      if (before.get(key) !== "node-3") expect(without.get(key)).toBe(before.get(key));
    }
    await fixture.start(["node-3"]);
    expect(await assignments()).toEqual(before);
  });
});
