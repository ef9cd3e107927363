import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { createNameServers } from "./dns-query.ts";
import { lookUpSrv } from "./srv-lookup.ts";

type Reply = readonly number[] | "silent" | "failure";
const v4 = [10, 0, 0, 1];
const v6 = [0xfd, ...Array<number>(14).fill(0), 1];

/** The replies to A queries and to all other queries, by name. Other names do not exist. */
type Zone = Record<string, readonly [Reply, Reply]>;

/**
 * Starts a name server on the loopback interface. It passes each reply to `deliver`, which can
 * delay it.
 */
async function startServer(names: Zone, deliver = (send: () => void, _isA: boolean) => send()) {
  const socket = createSocket("udp4");
  const asked = new Set<string>();
  socket.on("message", (query, { port, address }) => {
    const labels: string[] = [];
    let at = 12;
    for (let length = query.readUInt8(at); length > 0; length = query.readUInt8(at)) {
      labels.push(query.toString("latin1", at + 1, at + 1 + length));
      at += 1 + length;
    }
    const [name, type] = [labels.join(".").toLowerCase(), query.readUInt16BE(at + 1)];
    asked.add(name);
    const reply = names[name]?.[type === 1 ? 0 : 1];
    if (reply === "silent") return;
    const code = reply === undefined ? 3 : reply === "failure" ? 2 : 0;
    const data = typeof reply === "object" ? reply : [];
    const record = data.length
      ? [0xc0, 12, 0, type, 0, 1, 0, 0, 0, 0, 0, data.length, ...data]
      : [];
    const header = [
      ...query.subarray(0, 2),
      0x81,
      0x80 | code,
      0,
      1,
      0,
      data.length ? 1 : 0,
      0,
      0,
      0,
      0,
    ];
    const packet = Buffer.from([...header, ...query.subarray(12, at + 5), ...record]);
    deliver(() => socket.send(packet, port, address), type === 1);
  });
  await once(socket.bind(0, "127.0.0.1"), "listening");
  onTestFinished(() => void socket.close());
  return { address: `127.0.0.1:${socket.address().port}`, asked };
}

function clientOf(...servers: { readonly address: string }[]) {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  onTestFinished(() => stop.abort());
  const addresses = servers.map(({ address }) => address);
  const nameServers = createNameServers(clock, addresses);
  const ask = (...candidates: string[]) => nameServers.addressesOf(candidates, stop.signal);
  return { ask, clock, stop };
}

async function serve(names: Zone) {
  const server = await startServer(names);
  return { ...clientOf(server), asked: server.asked };
}

test("the first candidate with addresses wins, and silent names do not delay it", async () => {
  const { ask, stop } = await serve({
    dead: ["silent", "silent"],
    empty: [[], []],
    broken: ["failure", "failure"],
    both: [v4, v6],
    six: [[], v6],
  });
  const silent = Array.from({ length: 8 }, () => ask("dead"));
  expect(await ask("unknown", "empty", "broken", "both", "six")).toEqual(["10.0.0.1", "fd00::1"]);
  expect(await ask("six")).toEqual(["fd00::1"]);
  expect(await ask("unknown", "empty", "not..valid")).toBe("ENOTFOUND");
  expect(await ask("broken", "unknown")).toBe("EAI_AGAIN");
  // The resolver's own timeout would end the queries with the same answer.
  const cancel = vi.spyOn(Resolver.prototype, "cancel");
  onTestFinished(() => cancel.mockRestore());
  stop.abort();
  expect(cancel.mock.calls.length).toBeGreaterThanOrEqual(silent.length);
  expect(new Set(await Promise.all(silent))).toEqual(new Set(["EAI_AGAIN"]));
});

test("a server that drops AAAA queries still gives its IPv4 addresses", async () => {
  const { ask, clock } = await serve({ host: [v4, "silent"] });
  const answer = ask("host");
  await expect.poll(() => clock.timers).toBe(3);
  clock.advance(500);
  expect(await answer).toEqual(["10.0.0.1"]);
});

test("tries the original name after a search domain does not answer", async () => {
  const { ask, asked, clock } = await serve({ "host.a": ["silent", "silent"], host: [v4, []] });
  const answer = ask("host.a", "host.b", "host");
  await expect.poll(() => asked.size).toBe(1);
  clock.advance(8_000);
  expect(await answer).toEqual(["10.0.0.1"]);
  expect([...asked]).toEqual(["host.a", "host"]);
});

test("tries the next server after one fails", async () => {
  const broken = await startServer({ host: ["failure", "failure"] });
  const { ask } = clientOf(broken, await startServer({ host: [v4, []] }));
  expect(await ask("host")).toEqual(["10.0.0.1"]);
});

test("accepts a slow server's answer after the query has been sent to other servers", async () => {
  const held: (() => void)[] = [];
  const slow = await startServer({ host: [v4, []] }, (send) => void held.push(send));
  const silent = await startServer({ host: ["silent", "silent"] });
  const { ask, clock } = clientOf(slow, silent);
  const answer = ask("host");
  await expect.poll(() => held.length).toBe(2);
  clock.advance(1_000);
  await expect.poll(() => silent.asked.size).toBe(1);
  for (const send of held.slice(0, 2)) send();
  expect(await answer).toEqual(["10.0.0.1"]);
  expect(clock.timers).toBe(0);
});

test("a lost A query is repeated, instead of leaving the name with IPv6 addresses only", async () => {
  let [aQueries, replies] = [0, 0];
  const lossy = await startServer({ host: [v4, v6], other: [[], []] }, (send, isA) => {
    replies++;
    if (!isA || ++aQueries > 1) send();
  });
  const { ask, clock } = clientOf(lossy);
  const answer = ask("host");
  await expect.poll(() => replies).toBe(2);
  // After a later query has been answered, the reply to the AAAA query has arrived too.
  await ask("other");
  clock.advance(1_000);
  expect(await answer).toEqual(["10.0.0.1", "fd00::1"]);
});

test("SRV look-ups apply the search domains and the suffix, and name what they tried", async () => {
  const record = (port: number, ...target: number[]) => [0, 1, 0, 2, 0, port, ...target, 0];
  const { address } = await startServer({
    "_etcd-server-ssl-blue._tcp.shop.second": [[], record(81, 1, 97)],
    "_etcd-server-blue._tcp.shop.second": [[], record(80, 1, 98)],
    "_etcd-client._tcp.shop": [[], record(80)],
    "_etcd-client-ssl._tcp.shop.first": ["failure", "failure"],
  });
  const resolvConf = "search first second\noptions ndots:5";
  const dependencies = {
    nameServers: createNameServers(new ManualClock(), [address]),
    readFiles: () => ({ hosts: "", resolvConf, nsswitchConf: undefined }),
  };
  expect(
    await lookUpSrv({ service: "etcd-server", domain: "shop", suffix: "blue" }, dependencies),
  ).toEqual([
    { host: "a", port: 81, priority: 1, weight: 2, secure: true },
    { host: "b", port: 80, priority: 1, weight: 2, secure: false },
  ]);
  await expect(
    lookUpSrv({ service: "etcd-client", domain: "shop", suffix: "" }, dependencies),
  ).rejects.toThrow(
    "lookup _etcd-client-ssl._tcp.shop: no name server answered and lookup _etcd-client._tcp.shop: no such host",
  );
});
