// Checks that a client that knows one member only waits where it would wait with etcd, whether or not
// it repeats calls.

import { afterEach, describe, expect, it } from "vitest";
import { Random } from "../../src/base/random.ts";
import { Channel } from "../../src/rpc/grpc/client/channel.ts";
import { putCommand } from "../../src/store/member/testing/member-world.ts";
import { EtcdErrors } from "../../src/wire/errors.ts";
import { KeyValue } from "../../src/wire/generated/kv.ts";
import { CompactionRequest, PutRequest, RangeRequest } from "../../src/wire/generated/rpc.ts";
import { ClientNetwork } from "../client/client-network.ts";
import { replaceGlobals } from "../client/process-globals.ts";
import type { Machine } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { EtcdClient } from "./etcd-client.ts";
import { heal, memberFaults } from "./member-faults.ts";

const key = Buffer.from("key");
const put = PutRequest.encode(PutRequest.fromPartial({ key })).finish();
const get = RangeRequest.encode(RangeRequest.fromPartial({ key })).finish();

let stop: () => Promise<void>;
afterEach(() => stop());

async function start(size = 3) {
  const cluster = new ScriptedCluster(size, 1);
  cluster.peers.falseAlarmChance = 0;
  const network = new ClientNetwork(true, cluster, new Random(1));
  const clock = new MemberClock(cluster.queue, new ProcessLife(), { offsetMs: 0, wallOffsetMs: 0 });
  const restore = replaceGlobals(clock, new Random(2), network.connect, { count: 0 });
  const [leader, sick = leader] = (await cluster.start()) as [Machine, ...Machine[]];
  const endpoints = network.endpointsOf("client");
  const local = endpoints.filter((endpoint) => endpoint.endsWith(sick.name));
  const go = new EtcdClient(local, 30_000);
  const plain = new Channel(local);
  const balanced = new Channel(endpoints, { balancer: "round_robin" });
  balanced.connect();
  stop = async () => {
    for (const client of [go, plain, balanced]) void client.close();
    await cluster.pass(1000);
    cluster.stop();
    restore();
  };
  await cluster.pass(500);
  const inject = (fault: keyof typeof memberFaults) => {
    memberFaults[fault].inject(sick, { cluster, network });
    leader.replica?.proposeAsync(...putCommand("busy", "value")).catch(() => {});
  };
  return { cluster, leader, sick, go, plain, balanced, inject };
}

function observe(call: Promise<unknown>) {
  const seen = { outcome: "waits" };
  void call
    .then(
      () => "ok",
      (error: Error) => error.message,
    )
    .then((outcome) => Object.assign(seen, { outcome }));
  return seen;
}

function openStream(channel: Channel, method: string) {
  return new Promise((_, reject) => {
    const onEnd = (_code: number, text: string) => reject(new Error(text));
    channel.rawStream(`/etcdserverpb.${method}`, {
      onHeaders() {},
      onDrain() {},
      onMessage() {},
      onEnd,
    });
  });
}

describe.each([
  ["hungDisk", 3],
  ["hungDisk", 1],
  ["cutOff", 3],
  ["unheard", 3],
] as const)("with %s on one of %i members", (fault, size) => {
  it("no call or stream fails if the fault lasts 6 s", async () => {
    const { cluster, sick, go, plain, inject } = await start(size);
    const streams = ["Watch/Watch", "Lease/LeaseKeepAlive"].map((method) =>
      observe(openStream(plain, method)),
    );
    await cluster.pass(100);
    inject(fault);
    const calls: { outcome: string }[] = [];
    for (let round = 0; round < 12; round++) {
      calls.push(
        observe(go.call("KV/Put", put, "write")),
        observe(go.call("KV/Range", get, "read")),
        observe(plain.rawUnary("/etcdserverpb.KV/Put", put)),
        observe(plain.rawUnary("/etcdserverpb.KV/Range", get)),
      );
      await cluster.pass(500);
    }
    heal(sick, cluster);
    await cluster.pass(2000);
    expect(calls.filter(({ outcome }) => outcome !== "ok")).toEqual([]);
    expect(streams).toEqual([{ outcome: "waits" }, { outcome: "waits" }]);
    expect(KeyValue.decode(sick.replica?.store.getCurrent(key) as Uint8Array).version).toBe(24);
  });

  it("a read of etcd's client waits for 25 s, and another client gets etcd's timeout", async () => {
    const { cluster, sick, go, plain, inject } = await start(size);
    inject(fault);
    await cluster.pass(3000);
    const read = observe(go.call("KV/Range", get, "read"));
    const write = observe(plain.rawUnary("/etcdserverpb.KV/Put", put));
    await cluster.pass(25_000);
    heal(sick, cluster);
    await cluster.pass(2000);
    expect(read.outcome).toBe("ok");
    expect(write.outcome).toContain(EtcdErrors.timeout.message);
  });
});

it.each([
  [3000, "waits"],
  [8000, EtcdErrors.noLeader.message],
])("a watch that requires a leader and is cut off for %i ms: %s", async (ms, outcome) => {
  const { cluster, sick, go, inject } = await start();
  const watch = observe(go.watch(() => {}, { requiresLeader: true }));
  await cluster.pass(100);
  inject("cutOff");
  await cluster.pass(ms);
  heal(sick, cluster);
  await cluster.pass(2000);
  expect(watch.outcome).toBe(outcome);
});

it.each(["hungDisk", "cutOff"] as const)(
  "a watch that has been quiet since a compaction survives %s",
  async (fault) => {
    const { cluster, leader, sick, go, inject } = await start();
    let events = 0;
    void go.watch(() => events++, { key });
    await cluster.pass(100);
    for (const value of "abc") void leader.replica?.proposeAsync(...putCommand("busy", value));
    await cluster.pass(100);
    void go.call(
      "KV/Compact",
      CompactionRequest.encode({ revision: 4, physical: false }).finish(),
      "write",
    );
    await cluster.pass(500);
    inject(fault);
    await cluster.pass(3000);
    heal(sick, cluster);
    void go.call("KV/Put", put, "write");
    await cluster.pass(2000);
    expect(events).toBe(1);
  },
);

it("a read that arrives behind another one gets etcd's timeout after it", async () => {
  const { cluster, sick, plain, inject } = await start();
  inject("cutOff");
  const first = observe(plain.rawUnary("/etcdserverpb.KV/Range", get));
  await cluster.pass(500);
  const second = observe(plain.rawUnary("/etcdserverpb.KV/Range", get));
  await cluster.pass(11_000);
  heal(sick, cluster);
  await cluster.pass(2000);
  expect([first.outcome, second.outcome]).toEqual([expect.stringContaining("timed out"), "ok"]);
});

it("a plain gRPC client leaves a member whose WAL is full, as it leaves an etcd that has exited", async () => {
  const { cluster, balanced, inject } = await start();
  inject("fullDisk");
  const calls: { outcome: string }[] = [];
  for (let round = 0; round < 40; round++) {
    await cluster.pass(200);
    calls.push(observe(balanced.rawUnary("/etcdserverpb.KV/Put", put)));
  }
  await cluster.pass(200);
  expect(calls.filter(({ outcome }) => outcome !== "ok")).toEqual([]);
});
