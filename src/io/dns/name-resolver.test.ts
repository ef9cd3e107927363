import { describe, expect, test } from "vitest";
import { ConcurrencyLimit } from "../../base/async/concurrency-limit.ts";
import { ManualClock } from "../testing/manual-clock.ts";
import { delay } from "../time/delay.ts";
import type { Answer } from "./dns-query.ts";
import { NameResolver } from "./name-resolver.ts";
import { searchCandidates } from "./resolver-config.ts";
import { SystemLookup } from "./system-lookup.ts";

type Records = Record<string, readonly string[] | "silent">;

interface Machine {
  readonly sources: string;
  readonly hasGetent?: boolean;
  readonly threads?: number;
  readonly hosts?: string;
  readonly dns?: Records;
  /** The names for which the system resolver differs from DNS. */
  readonly system?: Records;
}

/**
 * Simulates a machine whose thread pool queues getaddrinfo as libuv does. A silent name blocks a
 * call for 30 s.
 */
function imitate({ sources, hasGetent, threads = 4, hosts = "", dns = {}, system = {} }: Machine) {
  const clock = new ManualClock();
  const pool = new ConcurrencyLimit({ maxRunning: Math.ceil(threads / 2), maxWaiting: 1_000 });
  const asked = { dns: [] as string[], pool: [] as string[] };
  const getaddrinfo = async (name: string, signal?: AbortSignal) => {
    const found = system[name] ?? dns[name];
    if (typeof found === "object") return found;
    if (found === "silent") await delay(clock, 30_000, signal);
    throw Object.assign(new Error(name), { code: found ? "EAI_AGAIN" : "ENOTFOUND" });
  };
  const resolver = new NameResolver({
    clock,
    readFiles: () => ({ hosts, resolvConf: "", nsswitchConf: `hosts: ${sources} # comment\n` }),
    nameServers: {
      async addressesOf([name = ""], signal): Promise<Answer> {
        asked.dns.push(name);
        const found = dns[name] ?? "ENOTFOUND";
        return found === "silent" ? delay(clock, 8_000, signal).then(() => "EAI_AGAIN") : found;
      },
      namesOf: async () => ["from-dns"],
    },
    system: new SystemLookup(clock, {
      onThreadPool(name) {
        asked.pool.push(name);
        return pool.run(() => getaddrinfo(name));
      },
      inChildProcess: () => (hasGetent ? getaddrinfo : undefined),
      hasOneThread: () => threads === 1,
    }),
  });
  /** Returns the addresses or the error code after `ms`, or "pending". */
  const outcomeAfter = async (ms: number, name: string): Promise<unknown> => {
    let outcome: unknown = "pending";
    const settled = resolver.addressesOf(name).catch((error) => error.code);
    void settled.then((result) => {
      outcome = result;
    });
    await new Promise(setImmediate);
    await clock.pass(ms);
    return outcome;
  };
  return { clock, pool, asked, resolver, outcomeAfter };
}

const deadNames = Array.from({ length: 8 }, (_, i) => `dead-${i}`);
const dead: Records = Object.fromEntries(deadNames.map((name) => [name, "silent"]));
const plain = { sources: "files dns" };
const withGetent = { sources: "files mdns4 dns", hasGetent: true };
const withoutGetent = { sources: "files mdns4 dns" };

describe.each([
  ["only the hosts file and DNS", plain],
  ["other sources and getent", withGetent],
  ["other sources and no getent", withoutGetent],
])("on a machine with %s", (_, machine) => {
  test.each([1, 4])("silent names delay no other name, with %i threads", async (threads) => {
    const { outcomeAfter, asked, clock } = imitate({
      ...machine,
      threads,
      hosts: "10.0.0.2 listed",
      dns: { ...dead, alive: ["10.0.0.1"] },
      system: { listed: ["10.0.0.2"], private: ["10.0.0.3"] },
    });
    for (const name of [...deadNames, ...deadNames])
      expect(await outcomeAfter(400, name)).toBe("pending");
    expect(asked.dns).toEqual(deadNames);
    expect(asked.pool).toHaveLength(machine === withoutGetent && threads > 1 ? 1 : 0);
    expect(await outcomeAfter(0, "alive")).toEqual(["10.0.0.1"]);
    expect(await outcomeAfter(0, "listed")).toEqual(["10.0.0.2"]);
    expect(await outcomeAfter(0, "private")).toEqual(["10.0.0.3"]);
    expect(await outcomeAfter(0, "unknown")).toBe("ENOTFOUND");
    expect(await outcomeAfter(10_000, "dead-7")).toBe("EAI_AGAIN");
    await clock.pass(30_000);
    expect(clock.timers).toBe(0);
  });

  test("a name in DNS resolves although the program has filled the pool", async () => {
    const both = ["10.0.0.1", "fd00::1"];
    const { outcomeAfter, pool } = imitate({ ...machine, dns: { both } });
    for (const _ of [1, 2]) void pool.run(() => new Promise(() => {}));
    expect(await outcomeAfter(250, "both")).toEqual(both);
    expect(await outcomeAfter(250, "localhost")).toEqual(["127.0.0.1", "::1"]);
  });

  test("the system resolver orders the families, and answers are not cached", async () => {
    const dns: Records = { host: ["10.0.0.1", "fd00::1"] };
    const system: Records = { host: ["fd00::1", "10.0.0.1"] };
    const { outcomeAfter } = imitate({ ...machine, dns, system });
    expect(await outcomeAfter(0, "host")).toEqual(["fd00::1", "10.0.0.1"]);
    dns.host = ["10.0.0.9"];
    delete system.host;
    expect(await outcomeAfter(0, "host")).toEqual(["10.0.0.9"]);
  });
});

describe.each([withGetent, withoutGetent])("with other sources: %o", (machine) => {
  test("the system resolver overrules DNS", async () => {
    const { outcomeAfter } = imitate({
      ...machine,
      dns: { a: ["10.0.0.1"] },
      system: { a: ["10.8.0.1"] },
    });
    expect(await outcomeAfter(0, "a")).toEqual(["10.8.0.1"]);
  });

  test("a name that only the system knows resolves while DNS is silent", async () => {
    const dns: Records = { ...dead, vpn: "silent" };
    const { outcomeAfter } = imitate({ ...machine, dns, system: { vpn: ["10.8.0.1"] } });
    expect(await outcomeAfter(300, "vpn")).toEqual(["10.8.0.1"]);
    for (const name of deadNames) await outcomeAfter(400, name);
    expect(await outcomeAfter(300, "vpn")).toEqual(["10.8.0.1"]);
  });

  test("a name that has blocked the system resolver leaves the fast lane", async () => {
    const { outcomeAfter } = imitate({
      ...machine,
      system: { gone: "silent", here: ["10.0.0.1"] },
    });
    expect(await outcomeAfter(30_000, "gone")).toBe("EAI_AGAIN");
    expect(await outcomeAfter(400, "gone")).toBe("pending");
    expect(await outcomeAfter(0, "here")).toEqual(["10.0.0.1"]);
  });
});

test.each(["0", "127.1", "0x7f.0.0.1", "2130706433"])(
  "the short IPv4 address %s is not sent to DNS",
  async (name) => {
    const records = { dns: { [name]: ["10.0.0.1"] }, system: { [name]: ["127.0.0.1"] } };
    const { outcomeAfter, asked } = imitate({ ...plain, ...records });
    expect(await outcomeAfter(0, name)).toEqual(["127.0.0.1"]);
    expect(asked.dns).toEqual([]);
  },
);

test("the hosts file serves forward and reverse lookups", async () => {
  const hosts =
    "# 10.0.0.9 a.b\r\n10.0.0.1\tA.b  alias # c\r\n10.0.0.11 axb a.b.c\nbad a.b\n10.0.0.2 a.b";
  const { outcomeAfter, resolver, asked } = imitate({ ...plain, hosts });
  expect(await outcomeAfter(0, "a.B")).toEqual(["10.0.0.1", "10.0.0.2"]);
  expect(await outcomeAfter(0, "alias")).toEqual(["10.0.0.1"]);
  expect(asked).toEqual({ dns: [], pool: [] });
  expect(await outcomeAfter(0, "c")).toBe("ENOTFOUND");
  expect(await resolver.namesOf("10.0.0.1")).toEqual(["A.b", "alias"]);
  expect(await resolver.namesOf("10.0.0.9")).toEqual(["from-dns"]);
});

test("the hosts file is matched regardless of trailing dots and the spelling of addresses", async () => {
  const { outcomeAfter, resolver } = imitate({ ...plain, hosts: "FD00:0::01 a.b.\n10.0.0.1 c.d" });
  expect(await outcomeAfter(0, "a.b")).toEqual(["FD00:0::01"]);
  expect(await outcomeAfter(0, "c.d.")).toEqual(["10.0.0.1"]);
  expect(await resolver.namesOf("fd00::1")).toEqual(["a.b."]);
});

test.each([
  ["search x y.\n", "a", ["a.x", "a.y", "a"]],
  ["search x\n", "a.b", ["a.b", "a.b.x"]],
  ["search x\noptions rotate ndots:2\n", "a.b", ["a.b.x", "a.b"]],
  ["search x\n", "a.", ["a."]],
  ["search x\ndomain y ; z\n#search z\n", "a", ["a.y", "a"]],
  ["search x\nsearch .\n", "a", ["a"]],
])("resolv.conf %j completes the name %s", (resolvConf, name, expected) => {
  expect(searchCandidates({ hosts: "", nsswitchConf: "", resolvConf }, name)).toEqual(expected);
});
