// The contract that every `Registry` implementation must satisfy. The suite runs in memory, on a
// Portal member and on loopback mDNS. Set PORTAL_TEST_STORE to an etcd endpoint, such as
// "http://127.0.0.1:2379", to run it against etcd instead.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/client.ts";
import { CachedRegistry } from "../../src/micro/registry/cached-registry.ts";
import { MdnsRegistry } from "../../src/micro/registry/mdns-registry.ts";
import { MemoryRegistry, MemoryServices } from "../../src/micro/registry/memory-registry.ts";
import { PortalRegistry } from "../../src/micro/registry/portal-registry.ts";
import type { Registry, RegistryEvent, ServiceRecord } from "../../src/micro/registry/registry.ts";
import { freeUdpPort } from "../../src/micro/registry/testing/free-udp-port.ts";
import { Portal } from "../../src/portal.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

interface Fixture {
  /** Another program's view of the same services. */
  readonly open: () => Registry;
  readonly close: () => Promise<void>;
}

async function clientFixture(
  endpoints: readonly string[],
  end?: () => Promise<void>,
): Promise<Fixture> {
  const clients: Client[] = [];
  return {
    open: () => {
      const client = new Client({ endpoints });
      clients.push(client);
      return new PortalRegistry(client);
    },
    close: async () => {
      await Promise.all(clients.map((client) => client.close()));
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const services = new MemoryServices();
    return { open: () => new MemoryRegistry({ services }), close: async () => {} };
  },
  "a Portal member": async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
  "a Portal member, cached": async () => {
    const portal = await Portal.start({ memory: true });
    const { open, close } = await clientFixture(portal.endpoints, () => portal.close());
    return { open: () => new CachedRegistry(open()), close };
  },
  mdns: async () => {
    const options = { interface: "127.0.0.1", port: await freeUdpPort(), answerMs: 100 };
    return { open: () => new MdnsRegistry(options), close: async () => {} };
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = () => clientFixture([endpoint]);

function record(name: string, id: string, more: Partial<ServiceRecord> = {}): ServiceRecord {
  const nodes = [{ id, address: "127.0.0.1:9000", metadata: { transport: "grpc" } }];
  const endpoints = [{ name: "hello", request: { type: "object" }, metadata: { stream: "false" } }];
  return { name, version: "1.0.0", metadata: { team: "é" }, endpoints, nodes, ...more };
}

function idsOf(services: readonly ServiceRecord[]): string[] {
  return services.flatMap(({ nodes }) => nodes.map(({ id }) => id)).sort();
}

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("registry: %s", (kind) => {
  let fixture: Fixture;
  let mine: Registry;
  let other: Registry;
  let name = "";
  let tests = 0;
  beforeAll(async () => {
    fixture = await (fixtures[kind] as () => Promise<Fixture>)();
    mine = fixture.open();
    other = fixture.open();
  });
  beforeEach(() => {
    name = `greeter-${process.pid}-${tests++}`;
  });
  afterAll(async () => {
    await Promise.all([mine.close(), other.close()]);
    await fixture.close();
  });

  /** Waits until the registry lists exactly these nodes. Changes propagate asynchronously. */
  async function expectIds(ids: readonly string[], registry = other): Promise<void> {
    await vi.waitFor(async () => {
      expect(idsOf(await registry.getService(name))).toEqual(ids);
    }, patience);
  }

  function follow(registry: Registry, service?: string) {
    const seen: RegistryEvent[] = [];
    const stop = new AbortController();
    const options = { signal: stop.signal, ...(service === undefined ? {} : { service }) };
    const events = registry.watch(options);
    const ended = (async () => {
      for await (const event of events) seen.push(event);
    })();
    const texts = () => seen.map(({ type, service }) => `${type} ${idsOf([service])}`);
    return { seen, texts, stop: () => stop.abort(), ended };
  }

  it("lists a node everywhere until it is deregistered", async () => {
    const service = record(name, "a");
    expect(await mine.getService(name)).toEqual([]);
    await mine.register(service);
    expect(await mine.getService(name)).toEqual([service]);
    await expectIds(["a"]);
    expect(await other.getService(name)).toEqual([service]);
    const names = () => other.listServices();
    await vi.waitFor(async () => expect(await names()).toContain(name), patience);
    await mine.deregister(service);
    expect(await mine.getService(name)).toEqual([]);
    await expectIds([]);
    await vi.waitFor(async () => expect(await names()).not.toContain(name), patience);
  });

  it("returns one record for each version, with its nodes", async () => {
    await mine.register(record(name, "a"));
    await other.register(record(name, "b"));
    await other.register(record(name, "c", { version: "2.0.0", endpoints: [] }));
    await expectIds(["a", "b", "c"]);
    const services = [...(await other.getService(name))];
    services.sort((one, two) => one.version.localeCompare(two.version));
    expect(services.map(({ version }) => version)).toEqual(["1.0.0", "2.0.0"]);
    expect(services.map((service) => idsOf([service]))).toEqual([["a", "b"], ["c"]]);
    expect(services.map(({ endpoints }) => endpoints.length)).toEqual([1, 0]);
  });

  it("replaces a node that is registered again, even with a different version", async () => {
    await mine.register(record(name, "a"));
    const service = record(name, "a", { version: "2.0.0" });
    await mine.register(service);
    expect(await mine.getService(name)).toEqual([service]);
    await vi.waitFor(async () => expect(await other.getService(name)).toEqual([service]), patience);
    await mine.deregister(service);
    await expectIds([]);
  });

  it.each(["the same", "another"])(
    "keeps a node that took over an id through %s registry when its predecessor deregisters",
    async (which) => {
      const registry = which === "another" ? other : mine;
      const old = record(name, "a");
      const next = { ...old, nodes: [{ id: "a", address: "127.0.0.1:9001", metadata: {} }] };
      await mine.register(old);
      await expectIds(["a"], mine);
      await registry.register(next);
      await mine.deregister(old);
      for (const one of [mine, other])
        await expect.poll(() => one.getService(name)).toEqual([next]);
    },
  );

  it("accepts any characters in names, and distinguishes names with a common prefix", async () => {
    const odd = `${name}/über uns`;
    await mine.register(record(odd, "node/1 ü"));
    await mine.register(record(`${name}-2`, "b"));
    expect(idsOf(await mine.getService(odd))).toEqual(["node/1 ü"]);
    expect(await mine.getService(name)).toEqual([]);
    const both = expect.arrayContaining([odd, `${name}-2`]);
    await vi.waitFor(async () => expect(await mine.listServices()).toEqual(both), patience);
  });

  it("rejects an invalid record and explains why", async () => {
    const refusals: [ServiceRecord, RegExp][] = [
      [record("", "a"), /name of a service has 0 characters/],
      [record(name, ""), /id of a node/],
      [record(name, "a", { nodes: [] }), /has no nodes/],
      [
        record(name, "a", { nodes: [{ id: "a", address: "here", metadata: {} }] }),
        /"here": use "host:port"/,
      ],
      [record(name, "a", { metadata: { much: "x".repeat(600_000) } }), /at most 524288/],
    ];
    for (const [service, message] of refusals) {
      await expect(mine.register(service)).rejects.toMatchObject({
        code: 3,
        message: expect.stringMatching(message),
      });
    }
  });

  it("delivers changes to watchers in order, filtered by service", async () => {
    await mine.register(record(name, "before"));
    await expectIds(["before"]);
    const one = follow(other, name);
    const all = follow(other);
    await other.listServices(); // Once a later read has returned, the watches are established.
    await mine.register(record(name, "a"));
    await mine.register(record(`${name}-2`, "elsewhere"));
    await mine.register(record(name, "a", { version: "2.0.0" }));
    await mine.deregister(record(name, "a"));
    await mine.deregister(record(name, "before"));
    const expected = ["create a", "update a", "delete a", "delete before"];
    await vi.waitFor(() => expect(one.texts()).toEqual(expected), patience);
    expect(one.seen[1]?.service.version).toBe("2.0.0");
    expect(one.seen[3]?.service).toEqual(record(name, "before"));
    await vi.waitFor(() => expect(all.texts()).toContain("create elsewhere"), patience);
    one.stop();
    all.stop();
    await Promise.all([one.ended, all.ended]);
  });

  it("ends a watch when its signal aborts, its loop exits or the registry closes", async () => {
    const aborted = new AbortController();
    aborted.abort();
    for await (const _ of mine.watch({ signal: aborted.signal })) throw new Error("not aborted");
    const registry = fixture.open();
    const left = (async () => {
      for await (const { type } of registry.watch({ service: name })) return type;
      return undefined;
    })();
    const watch = follow(registry);
    await registry.listServices();
    await registry.register(record(name, "a"));
    expect(await left).toBe("create");
    await registry.close();
    await watch.ended;
  });

  it("deregisters only its own nodes when it closes", async () => {
    const registry = fixture.open();
    await registry.register(record(name, "a"), { ttlMs: neverMs });
    await registry.register(record(name, "taken"));
    await mine.register(record(name, "b"));
    await mine.register(record(name, "taken"));
    await expectIds(["a", "b", "taken"]);
    await registry.close();
    await registry.close();
    await expectIds(["b", "taken"]);
    await expect(registry.register(record(name, "a"))).rejects.toMatchObject({ code: 1 });
  });
});
