import { rmSync } from "node:fs";
import { mkdir, rename, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import net from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { flipBit } from "../../../tools/cluster/flip-bit.mjs";
import { Client } from "../../client/client.ts";
import { TestSet } from "./testing/test-set.ts";

const ports = await freePorts(TestSet.portsNeeded);
let set: TestSet;
beforeEach(async () => {
  set = await TestSet.create(ports);
});
afterEach(() => set.close());

const range = (count: number) => Array.from({ length: count }, (_, ordinal) => ordinal);

/** Waits until each of the first `count` pods knows exactly those pods as voters. */
async function settled(count: number): Promise<Record<string, bigint>> {
  let voters: Record<string, bigint> = {};
  for (const ordinal of range(count).reverse()) {
    const names = async () => {
      voters = await set.votersAt(ordinal);
      return Object.keys(voters).sort();
    };
    await expect.poll(names).toEqual(range(count).map((one) => `db-${one}`));
  }
  return voters;
}

async function call<Result>(
  ordinal: number,
  work: (client: Client) => Promise<Result>,
  password?: string,
): Promise<Result> {
  const auth = password === undefined ? {} : { auth: { name: "root", password } };
  const client = new Client({ endpoints: [set.clientUrlOf(ordinal)], ...auth });
  return work(client).finally(() => client.close());
}

/** Starts a cluster and writes a key. Resolves to the voters. */
async function install(count: number): Promise<Record<string, bigint>> {
  set.api.count = count;
  await set.start(...range(count));
  const voters = await settled(count);
  await expect.poll(() => call(0, (client) => client.put("key", "value"))).toBeDefined();
  for (const ordinal of range(count)) await hasKey(ordinal);
  return voters;
}

async function hasKey(ordinal: number, password?: string): Promise<void> {
  const read = () => call(ordinal, async (client) => (await client.get("key"))?.text, password);
  await expect.poll(read).toBe("value");
}

async function logs(ordinal: number, text: string): Promise<void> {
  await expect.poll(() => set.logOf(ordinal)).toContain(text);
}

describe("the pods of a StatefulSet", () => {
  it("are not ready until the running peers can reach their new address", async () => {
    await install(3);
    await set.stop(1, 2);
    set.movedPeerUrl = set.peerUrlOf(3);
    const starting = set.start(2);
    await Promise.race([starting, logs(2, "until the peers can reach this pod")]);
    await hasKey(0);
    expect((await fetch(`${set.clientUrlOf(2)}/readyz`)).status).toBe(503);
    expect((await fetch(`${set.clientUrlOf(2)}/livez`)).status).toBe(200);
    const forwarder = net.createServer((socket) =>
      pipeline(socket, net.connect(ports[3] as number, "127.0.0.1"), socket, () => {}),
    );
    onTestFinished(() => void forwarder.close());
    forwarder.listen(ports[2], "127.0.0.1");
    await starting;
    expect(set.logOf(2)).not.toContain("serving although");
  });

  it("keep a repaired member, which then manages the membership again", async () => {
    const voters = await install(2);
    await call(1, (client) => client.maintenance.defragment());
    flipBit(set.volumeOf(1));
    expect((await call(1, (client) => client.maintenance.scrub())).findings).toHaveLength(1);
    await expect.poll(() => set.logOf(1)).toContain("repaired the database");
    await hasKey(1);
    await call(0, (client) =>
      client.maintenance.moveLeader(voters["db-1"] as bigint).catch(() => {}),
    );
    set.api.count = 3;
    await set.start(2);
    expect(await settled(3)).toMatchObject(voters);
  });

  it("do not take a volume for empty if only its log is lost", async () => {
    await install(2);
    await set.stop(0, 1);
    await rm(join(set.volumeOf(1), "member/wal"), { recursive: true });
    // The only peer answers for another cluster.
    const peer = createServer((_, reply) => reply.setHeader("x-etcd-cluster-id", "1").end("[]"));
    peer.listen(Number(new URL(set.peerUrlOf(0)).port), "127.0.0.1");
    await expect(set.start(1).finally(() => peer.close())).rejects.toThrow("Cannot rejoin");
  });

  it("grow, shrink while a pod is down, and take back the old volumes", async () => {
    const three = await install(3);
    set.api.count = 5;
    await set.start(3, 4);
    const five = await settled(5);
    await set.stop(1);
    set.api.count = 3;
    await set.stop(3, 4);
    await hasKey(0);
    await set.start(1);
    expect(await settled(3)).toEqual(three);

    set.api.count = 5;
    await set.start(3, 4);
    const again = await settled(5);
    expect(again).toMatchObject(three);
    expect(again["db-3"]).not.toBe(five["db-3"]);
    await hasKey(4);
  });

  it("grow from one member and shrink back, even if all pods stop at once", async () => {
    const one = await install(1);
    set.api.count = 3;
    await set.start(1, 2);
    await settled(3);
    set.api.count = 1;
    await Promise.all([set.stop(1, 2), set.stop(0).then(() => set.start(0))]);
    expect(await settled(1)).toEqual(one);
    await hasKey(0);
  });

  it("keep their members through an unsafe scale-down and an API outage", async () => {
    set.leaveTimeoutMs = 300;
    const voters = await install(3);
    await set.stop(0);
    set.api.count = 1;
    await expect.poll(() => set.logOf(1) + set.logOf(2)).toContain("too few running members");
    await set.stop(1, 2);
    set.api.count = 3;
    set.api.isDown = true;
    await set.start(0, 1, 2);
    expect(await settled(3)).toEqual(voters);
    await hasKey(2);
  });

  it("replace the volume of pod 0, which waits while the others are unreachable", async () => {
    const voters = await install(3);
    const { clusterId } = set.api.record;
    await set.stop(1, 2);
    await set.loseVolumes(0);
    const started = set.start(0);
    await logs(0, "exists, but no pod leads it");
    expect((await fetch(`${set.clientUrlOf(0)}/livez`)).status).toBe(200);
    await Promise.all([started, set.start(1, 2)]);
    await hasKey(0);
    expect(await settled(3)).toEqual({ ...voters, "db-0": expect.any(BigInt) });
    expect((await settled(3))["db-0"]).not.toBe(voters["db-0"]);
    expect(set.api.record.clusterId).toBe(clusterId);
  });

  it("wait for the operator after losing two of three volumes", async () => {
    await install(3);
    await set.stop(2);
    await set.loseVolumes(0, 1);
    void set.start(2);
    const started = set.start(0, 1);
    await logs(0, "(db-1 is empty, db-2 has data)");
    await set.stop(2);
    set.api.edit({ recoverFrom: "db-2" });
    await Promise.all([set.start(2), started]);
    await settled(3);
    await hasKey(0);
    expect(set.api.record.recoverFrom).toBeUndefined();
  });

  it("do not recover from a learner, which stays a member", async () => {
    const voters = await install(1);
    set.api.count = 2;
    // The leader promotes no learner while it cannot reach the API.
    set.onLog = (line) => {
      if (line.includes("joining as a learner")) set.api.isDown = true;
    };
    await set.start(1);
    await set.stop(0, 1);
    set.api.isDown = false;
    set.api.edit({ recoverFrom: "db-1" });
    const started = set.start(1);
    await logs(1, "is not a voting member");
    await Promise.all([started, set.start(0)]);
    expect(await settled(2)).toMatchObject(voters);
    expect(set.api.record.recoverFrom).toBeUndefined();
  });

  it("cancel a recovery that the cluster does not need", async () => {
    await install(1);
    set.api.edit({ recoverFrom: "db-0" });
    await logs(0, "cleared recoverFrom");
    expect(set.api.record).toMatchObject({ clusterId: expect.any(BigInt), recoverFrom: undefined });
  });

  it("refuse to run a member at another peer URL", async () => {
    await install(1);
    await set.stop(0);
    await rename(set.volumeOf(0), set.volumeOf(1));
    await expect(set.start(1)).rejects.toThrow(`${set.peerUrlOf(0)}, not ${set.peerUrlOf(1)}`);
    await rename(set.volumeOf(1), set.volumeOf(0));
    await set.start(0);
    await hasKey(0);
  });

  it("change the peer URL of the only member, but not of one among several", async () => {
    const voters = await install(1);
    await set.stop(0);
    set.peerHost = "localhost";
    set.api.count = 2;
    await set.start(0, 1);
    expect(await settled(2)).toMatchObject(voters);
    await set.stop(0);
    set.peerHost = "127.0.0.1";
    await expect(set.start(0)).rejects.toThrow("has the peer URL http://localhost");
  });

  it("record that the cluster is forming until all of them vote, without a warning", async () => {
    // A pod repeats its join if the membership changes meanwhile.
    const whenJoining = new Map<string, unknown>();
    set.onLog = (line) => {
      if (line.includes("joining as a learner"))
        whenJoining.set(JSON.parse(line)["member-id"], set.api.record.isForming);
    };
    await install(3);
    expect([...whenJoining.values()]).toEqual([true, true]);
    await expect.poll(() => set.api.record.isForming).toBe(false);
    for (const ordinal of range(3))
      expect(set.logOf(ordinal)).not.toMatch(/"warn".*"cli\/statefulset"|restore a backup/);
  });

  it("do not found over an interrupted restore", async () => {
    set.api.count = 1;
    await mkdir(join(set.folder, ".db-0.restoring"));
    await expect(set.start(0)).rejects.toThrow("Repeat the restore");
    expect(set.api.record.clusterId).toBeUndefined();
  });

  it("do not found over the volumes of an uninstalled release", async () => {
    await install(3);
    const { clusterId } = set.api.record;
    await set.stop(1, 2);
    await set.loseVolumes(0);
    set.api.edit({ clusterId: undefined });
    set.api.count = 1;
    const started = set.start(0);
    await logs(0, "may hold a cluster (data-db-1, data-db-2). Scale to 3 replicas");
    set.api.count = 3;
    await logs(0, "only when every pod is empty");
    await Promise.all([started, set.start(1, 2)]);
    await hasKey(0);
    expect(set.api.record.clusterId).toBe(clusterId);
  });

  it("found once, even if the reply from the API server is lost", async () => {
    set.api.losesNextReply = true;
    await install(1);
    await set.stop(0);
    await rm(join(set.volumeOf(0), "member"), { recursive: true });
    void set.start(0);
    await logs(0, "exists, but no pod leads it");
  });

  it("refuse a volume of another cluster, and leave its data alone", async () => {
    await install(1);
    const { clusterId } = set.api.record;
    await set.stop(0);
    set.api.edit({ clusterId: 1n });
    await expect(set.start(0)).rejects.toThrow("but this StatefulSet runs cluster 1");

    set.api.isDown = true;
    const [server] = await set.start(0);
    set.api.isDown = false;
    await expect(server?.failure).rejects.toThrow("but this StatefulSet runs cluster 1");
    await set.stop(0);

    set.api.edit({ clusterId });
    await set.start(0);
    await hasKey(0);
  });

  it("enable authentication, and keep the password of root equal to the file", async () => {
    await install(1);
    await set.stop(0);
    const file = join(set.folder, "password");
    const setPassword = async (password: string) => {
      await writeFile(`${file}.new`, password);
      await rename(`${file}.new`, file);
    };
    await setPassword("first");
    set.rootPasswordFile = file;
    await set.start(0);
    expect(set.logOf(0)).toContain("enabled authentication");
    await expect(call(0, (client) => client.get("key"))).rejects.toThrow("user name is empty");

    await set.stop(0);
    set.api.count = 2;
    await set.start(0, 1);
    await settled(2);
    await hasKey(1, "first");
    const log = () => set.logOf(0) + set.logOf(1);
    expect(log()).not.toMatch(/enabled authentication|changed the password/);

    await setPassword("rotated-secret\nsecond line");
    await expect.poll(log).toContain("contains a line break");
    await setPassword("rotated-secret\r\n");
    await hasKey(1, "rotated-secret");
    expect(log()).not.toContain("rotated-secret");
  });

  it("accept no client until authentication is enabled", async () => {
    set.api.count = 1;
    const file = join(set.folder, "password");
    set.rootPasswordFile = file;
    await writeFile(file, "secret");
    set.onLog = (line) => {
      if (line.includes("founding the cluster")) rmSync(file);
    };
    const refusesClients = async () => {
      await logs(0, "refusing clients until authentication is enabled");
      expect((await fetch(`${set.clientUrlOf(0)}/version`)).status).toBe(503);
      expect((await fetch(`${set.clientUrlOf(0)}/livez`)).status).toBe(200);
    };
    void set.start(0);
    await refusesClients();
    await set.stop(0);
    const started = set.start(0);
    await refusesClients();
    await writeFile(file, "secret");
    await started;
    await expect(call(0, (client) => client.get("key"))).rejects.toThrow("user name is empty");
  });

  it("enable authentication from a follower, as in a rolling update", async () => {
    await install(2);
    await set.stop(1);
    set.rootPasswordFile = join(set.folder, "password");
    await writeFile(set.rootPasswordFile, "secret");
    await set.start(1);
    const read = call(1, (client) => client.get("key", { serializable: true }));
    await expect(read).rejects.toThrow("user name is empty");
    await hasKey(0, "secret");
  });

  it("do not found a cluster with an unusable password", async () => {
    set.api.count = 1;
    set.rootPasswordFile = join(set.folder, "password");
    await writeFile(set.rootPasswordFile, "");
    void set.start(0);
    await logs(0, "is empty");
    expect(set.api.record.clusterId).toBeUndefined();
  });
});
