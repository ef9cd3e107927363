// Runs the real client against members that are distant, paused or behind a narrow link. Wherever
// nothing is lost, the client must only wait.

import { describe, expect, onTestFinished, test } from "vitest";
import { Random } from "../../src/base/random.ts";
import { Client, type ClientOptions } from "../../src/client/index.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { Channel } from "../../src/rpc/grpc/client/channel.ts";
import { createClient } from "../../src/rpc/grpc/client/client.ts";
import { KVDefinition } from "../../src/wire/generated/rpc.ts";
import type { Machine } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { healthyNetwork } from "../world/network.ts";
import { ProcessLife } from "../world/process-life.ts";
import { ClientNetwork } from "./client-network.ts";
import { replaceGlobals } from "./process-globals.ts";
import { fastPath } from "./socket.ts";
import { enableUsers, users } from "./users.ts";

const auth = users[0]!;

/** The client's first endpoint is `first`, which is a follower. */
async function start(endpointCount: number, options: ClientOptions = {}, electionTimeoutMs = 1000) {
  const timeouts = { electionTimeoutMs, requestTimeoutMs: 7000, flushDelayMs: 60_000 };
  const cluster = new ScriptedCluster(3, 1, timeouts);
  const { queue } = cluster;
  const network = new ClientNetwork(true, cluster, new Random(1));
  const clock = new MemberClock(queue, new ProcessLife(), { offsetMs: 0, wallOffsetMs: 0 });
  const restore = replaceGlobals(clock, new Random(2), network.connect, { count: 0 });
  const machines = (await cluster.start()).reverse();
  const endpoints = machines.slice(0, endpointCount).map(({ name }) => `unix:/simulated/c/${name}`);
  const client = new Client({ ...options, endpoints }, { clock: systemClock });
  const run = async <Result>(work: Promise<Result>) => {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    expect(await cluster.pass(60_000, () => isDone)).toBe(true);
    return work;
  };
  onTestFinished(async () => {
    await run(client.close()).finally(() => {
      cluster.stop();
      restore();
    });
  });
  if (options.auth) {
    const administrator = new Client({ endpoints }, { clock: systemClock });
    await run(enableUsers(administrator).finally(() => administrator.close()));
  }
  const first = machines[0] as Machine;
  const pause = (ms: number, everyMs?: number) => {
    first.life.pause();
    queue.schedule(ms, () => first.life.resume());
    if (everyMs) queue.schedule(everyMs, () => pause(ms, everyMs));
  };
  const setRoundTrip = (ms: number) => {
    network.path = { ...fastPath, delayMs: ms / 2 };
  };
  /** Makes each such call silence its connection for `ms`, as if it kept the member busy. */
  const stallOn = (method: string, ms: number) => {
    network.onCall = ({ memberEnd }, path) => {
      if (path.endsWith(method)) memberEnd.stalledUntilMs = queue.nowMs + ms;
    };
  };
  return { cluster, network, client, first, run, pause, setRoundTrip, stallOn };
}

const conditions: Record<string, (world: Awaited<ReturnType<typeof start>>) => void> = {
  "a round trip of 1.2 s to the members": ({ setRoundTrip }) => setRoundTrip(1200),
  "a round trip of 2.1 s to the members": ({ setRoundTrip }) => setRoundTrip(2100),
  "a round trip of 1.2 s among the members": ({ cluster }) => {
    cluster.peers.network.conditions = { ...healthyNetwork, minDelayMs: 600, maxDelayMs: 600 };
  },
  "a member that is paused for 3 s in every 6": ({ pause }) => pause(3000, 6000),
  "a member that runs for 10 ms in every 100": ({ pause }) => pause(90, 100),
};

describe.each([1, 3])("a client with %i endpoints", (count) => {
  test.each(Object.entries(conditions))("only waits with %s", async (name, slowDown) => {
    const world = await start(count, { auth }, name.includes("among") ? 3000 : 1000);
    const { client, run, cluster } = world;
    slowDown(world);
    const lease = await run(client.lease({ ttlMs: 10_000 }));
    const watcher = client.watch("key");
    await run(watcher.ready);
    const events = watcher[Symbol.asyncIterator]();
    for (const endMs = cluster.queue.nowMs + 15_000; cluster.queue.nowMs < endMs; ) {
      const value = String(cluster.queue.nowMs);
      await run(client.put("key", value, { lease }));
      expect((await run(client.get("key")))?.text).toBe(value);
      expect((await run(events.next())).value?.kv.text).toBe(value);
      await cluster.pass(1000);
    }
    expect(lease.held).toBe(true);
  });

  test("moves a large value over a narrow link, on one connection", async () => {
    const { client, run, network } = await start(count, { timeoutMs: 30_000 });
    network.path = { delayMs: 10, bytesPerMs: 30 };
    await run(client.put("key", Buffer.alloc(500_000), { repeatable: true }));
    expect((await run(client.get("key")))?.version).toBe(1);
    expect(network.links.size).toBe(1);
  });

  test("keeps a lease whose TTL is shorter than the time to connect", async () => {
    const { client, run, cluster, setRoundTrip } = await start(count);
    setRoundTrip(1200);
    const lease = await run(client.lease({ ttlMs: 3000 }));
    await cluster.pass(6000);
    expect(lease.held).toBe(true);
  });
});

test.each(["Range", "Authenticate"])("accepts a late answer to %s after a move", async (method) => {
  const { client, run, stallOn } = await start(3, { auth, retry: { attempts: 1 } });
  stallOn(method, 3000);
  expect(await run(client.get("key"))).toBeUndefined();
});

test("counts a lease's TTL from the attempt that was answered", async () => {
  const { client, run, stallOn } = await start(3);
  stallOn("LeaseGrant", 3000);
  const startMs = systemClock.now();
  const lease = await run(client.lease({ ttlMs: 60_000 }));
  expect(lease.expiresAtMs).toBeCloseTo(startMs + 60_000);
});

test("leaves a dead member after 2 s, and then closes the connection to it", async () => {
  const { client, run, first, cluster, network } = await start(3);
  await run(client.get("key"));
  first.life.pause();
  await run(client.get("key", { signal: AbortSignal.timeout(2100) }));
  await cluster.pass(4000);
  expect([...network.links].filter(({ clientEnd }) => !clientEnd.isClosed)).toHaveLength(1);
});

test("leaves a dead member, although the others take long to reach", async () => {
  const { client, run, first, setRoundTrip } = await start(3, { timeoutMs: 20_000 });
  await run(client.get("key"));
  setRoundTrip(1900);
  first.life.pause();
  expect(await run(client.get("key"))).toBeUndefined();
});

test("reports a server that accepts connections but never answers, and keeps two at most", async () => {
  const { client, run, first, network } = await start(1, { timeoutMs: 40_000 });
  first.life.pause();
  await expect(run(client.get("key"))).rejects.toThrow("may still be starting");
  expect([...network.links].filter(({ clientEnd }) => !clientEnd.isClosed).length).toBeLessThan(3);
});

test("a channel waits for a paused server until its connect timeout", async () => {
  const { client, run, pause } = await start(1);
  const channel = new Channel(client.endpoints);
  pause(15_000);
  const request = { key: Buffer.from("key"), serializable: true };
  const reply = createClient(KVDefinition, channel).range(request);
  expect((await run(reply.finally(() => channel.close()))).kvs).toEqual([]);
});
