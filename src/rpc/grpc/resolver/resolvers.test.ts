import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { HostNames } from "../../../io/dns/host-names.ts";
import { answerText, ask, MemoryServices, settle } from "../testing/memory-services.ts";
import type { ResolverFactory, ResolverListener } from "./resolver.ts";

let services: MemoryServices;

beforeEach(() => {
  services = new MemoryServices();
});
afterEach(() => services.close());

/** Returns a fake DNS lookup that serves `addresses` and records each query. */
function names(addresses: Record<string, readonly string[]>) {
  const lookups: string[] = [];
  const hostNames: HostNames = {
    async addressesOf(name) {
      lookups.push(name);
      const found = addresses[name];
      if (found === undefined) throw new Error(`getaddrinfo ENOTFOUND ${name}`);
      return found;
    },
    namesOf: () => Promise.reject(new Error("not asked for")),
  };
  return { addresses, asked: lookups, hostNames };
}

describe("dns", () => {
  it("uses all addresses of a host, with the host name as authority", async () => {
    const { hostNames } = names({ shop: ["10.0.0.1", "10.0.0.2", "10.0.0.1"] });
    const authorities = new Set<string | undefined>();
    for (const address of ["10.0.0.1:80", "10.0.0.2:80"]) {
      services.serve(address, (call) => {
        authorities.add(call.headers[call.headers.indexOf(":authority") + 1]);
        call.reply(Buffer.from(address), 0, address.length);
      });
    }
    const channel = services.open("dns:///shop:80", { balancer: "round_robin" }, { hostNames });
    await channel.waitForReady();
    await settle();
    const answers = new Set([await ask(channel), await ask(channel)]);
    expect(answers).toEqual(new Set(["10.0.0.1:80", "10.0.0.2:80"]));
    expect(authorities).toEqual(new Set(["shop:80"]));
    expect(services.connects.sort()).toEqual(["10.0.0.1:80", "10.0.0.2:80"]);
  });

  it("resolves again periodically and after a lost connection, subject to the minimum interval", async () => {
    const { addresses, asked: lookups, hostNames } = names({ shop: ["10.0.0.1"] });
    services.serve("10.0.0.1:80");
    services.serve("10.0.0.2:80");
    const channel = services.open("shop:80", {}, { hostNames });
    expect(await ask(channel)).toBe("10.0.0.1:80");
    services.clock.advance(59_000);
    expect(lookups.length).toBe(1);
    services.clock.advance(1_000);
    expect(lookups.length).toBe(2);
    await settle();

    addresses.shop = ["10.0.0.2"];
    services.clock.advance(10_000);
    services.stop("10.0.0.1:80");
    await settle();
    expect(lookups.length).toBe(2);
    services.clock.advance(20_000);
    expect(lookups.length).toBe(3);
    await settle();
    expect(await ask(channel)).toBe("10.0.0.2:80");
  });

  it("reports why a lookup failed, and retries it", async () => {
    const { addresses, asked: lookups, hostNames } = names({});
    const channel = services.open("nobody:80", {}, { hostNames });
    await expect(channel.rawUnary("/t.T/Ask", Buffer.alloc(0))).rejects.toThrow(
      "cannot look up the name nobody: getaddrinfo ENOTFOUND nobody",
    );
    expect(channel.state).toBe("TRANSIENT_FAILURE");
    addresses.nobody = ["10.0.0.1"];
    services.serve("10.0.0.1:80");
    const patient = ask(channel, { waitForReady: true });
    services.clock.advance(2_000);
    expect(await patient).toBe("10.0.0.1:80");
    expect(lookups.length).toBe(2);
  });
});

describe("targets", () => {
  it("accepts several addresses with ipv4 and ipv6", async () => {
    services.serve("10.0.0.2:80");
    expect(await ask(services.open("ipv4:10.0.0.1:80,10.0.0.2:80"))).toBe("10.0.0.2:80");
    expect(await ask(services.open("ipv6:[::1]:80,10.0.0.2:80"))).toBe("10.0.0.2:80");
    expect(services.connects).toContain("::1:80");
  });

  it("connects to Unix sockets with unix and unix-abstract", async () => {
    services.serve("/run/x.sock", (call) => call.reply(Buffer.from("file"), 0, 4));
    services.serve("\0x", (call) => call.reply(Buffer.from("abstract"), 0, 8));
    expect(await ask(services.open("unix:/run/x.sock"))).toBe("file");
    expect(await ask(services.open("unix:///run/x.sock"))).toBe("file");
    expect(await ask(services.open("unix-abstract:x"))).toBe("abstract");
  });

  it("defaults to port 443", async () => {
    const { hostNames } = names({ shop: ["10.0.0.1"] });
    services.serve("10.0.0.1:443", (call) => {
      answerText(call, call.headers[call.headers.indexOf(":authority") + 1] ?? "");
    });
    expect(await ask(services.open("shop", {}, { hostNames }))).toBe("shop");
    expect(await ask(services.open("dns:///shop", {}, { hostNames }))).toBe("shop");
    expect(await ask(services.open("10.0.0.1"))).toBe("10.0.0.1:443");
    expect(await ask(services.open("ipv4:10.0.0.2:80,10.0.0.1"))).toBe("10.0.0.1:443");
    services.serve("::1:443");
    expect(await ask(services.open("[::1]"))).toBe("::1:443");
    services.serve("10.0.0.1:80");
    expect(await ask(services.open("http://shop", {}, { hostNames }))).toBe("10.0.0.1:80");
    expect(() => services.open(["shop"])).toThrow("it is not host:port");
  });

  it("rejects an unknown scheme or a custom DNS server in the constructor", () => {
    expect(() => services.open("consul://shop")).toThrow("the scheme is unknown");
    expect(() => services.open("etcd:///shop")).toThrow("resolvers: channelResolvers(client)");
    expect(() => services.open("dns://8.8.8.8/shop:80")).toThrow("write dns:///host:port");
  });
});

describe("a custom resolver", () => {
  let listener: ResolverListener;
  const targets: unknown[] = [];
  let closed = 0;
  const list: ResolverFactory = (target, itsListener) => {
    targets.push(target);
    listener = itsListener;
    return { resolveNow() {}, close: () => void closed++ };
  };
  const options = { resolvers: { list }, balancer: "round_robin" } as const;
  const resolveTo = (...addresses: string[]) =>
    listener.onResolved({ endpoints: addresses.map((address) => ({ address })) });

  it("is selected by scheme, started by the first call and closed with the channel", async () => {
    const channel = services.open("list://a/b/c", options);
    expect(targets).toEqual([]);
    const answer = ask(channel);
    expect(targets).toEqual([
      { text: "list://a/b/c", scheme: "list", authority: "a", path: "b/c" },
    ]);
    expect(channel.state).toBe("CONNECTING");
    services.serve("a:1");
    resolveTo("a:1");
    expect(await answer).toBe("a:1");
    await channel.close();
    expect(closed).toBe(1);
    resolveTo("b:1");
    expect(channel.state).toBe("SHUTDOWN");
  });

  it("keeps the connections of remaining endpoints, and lets removed ones finish their calls", async () => {
    const held: (() => void)[] = [];
    for (const address of ["a:1", "b:1", "c:1"]) {
      services.serve(address, (call, message) => {
        const answer = () => call.reply(Buffer.from(address), 0, address.length);
        if (message.length > 0) held.push(answer);
        else answer();
      });
    }
    const channel = services.open("list:x", options);
    channel.connect();
    resolveTo("a:1", "b:1");
    await settle();
    const slow = [ask(channel, {}, "hold"), ask(channel, {}, "hold")];
    await settle();
    expect(held.length).toBe(2);
    resolveTo("b:1", "c:1");
    await settle();
    expect(services.connects).toEqual(["a:1", "b:1", "c:1"]);
    const answers = new Set(await Promise.all([ask(channel), ask(channel), ask(channel)]));
    expect(answers).toEqual(new Set(["b:1", "c:1"]));
    expect(services.connectionsOf("a:1")).toBe(1);
    for (const answer of held) answer();
    expect((await Promise.all(slow)).sort()).toEqual(["a:1", "b:1"]);
    await settle();
    expect(services.connectionsOf("a:1")).toBe(0);
    expect(channel.statistics().subchannels.map((one) => one.address)).toEqual(["b:1", "c:1"]);
  });

  it("keeps the last list after a failure, skips invalid addresses and reports an empty list", async () => {
    const channel = services.open("list:x", options);
    services.serve("a:1");
    const first = ask(channel);
    resolveTo("nonsense", "a:1");
    expect(await first).toBe("a:1");
    listener.onFailed("the registry is away");
    expect(await ask(channel)).toBe("a:1");
    resolveTo();
    await expect(channel.rawUnary("/t.T/Ask", Buffer.alloc(0))).rejects.toThrow(
      "found no endpoints",
    );
    resolveTo("a:1");
    expect(await ask(channel)).toBe("a:1");
  });

  it("can supply a service config, which is ignored if it is invalid", async () => {
    const channel = services.open("list:x", { resolvers: { list } });
    for (const address of ["a:1", "b:1"]) services.serve(address);
    channel.connect();
    const endpoints = [{ address: "a:1" }, { address: "b:1" }];
    const serviceConfig = { loadBalancingConfig: [{ round_robin: {} }] };
    listener.onResolved({ endpoints, serviceConfig });
    await settle();
    expect(new Set([await ask(channel), await ask(channel)]).size).toBe(2);
    listener.onResolved({ endpoints, serviceConfig: { loadBalancingConfig: [{ none: {} }] } });
    expect(new Set([await ask(channel), await ask(channel)]).size).toBe(2);
  });

  it("can change the balancer while calls are in flight", async () => {
    const held: (() => void)[] = [];
    for (const address of ["a:1", "b:1"]) {
      services.serve(address, (call) => {
        held.push(() => call.reply(Buffer.from(address), 0, address.length));
      });
    }
    const channel = services.open("list:x", { resolvers: { list } });
    channel.connect();
    const endpoints = [{ address: "a:1" }, { address: "b:1" }];
    const use = (name: string) =>
      listener.onResolved({ endpoints, serviceConfig: { loadBalancingConfig: [{ [name]: {} }] } });
    use("round_robin");
    await settle();
    const calls = [ask(channel), ask(channel)];
    await settle();
    use("pick_first");
    calls.push(ask(channel));
    await settle();
    for (const answer of held) answer();
    expect((await Promise.all(calls)).sort()).toEqual(["a:1", "a:1", "b:1"]);
    expect(services.connects).toEqual(["a:1", "b:1"]);
  });
});
