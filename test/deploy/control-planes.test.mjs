// Tests the store of several control-plane nodes. It follows docs/operate/kubeadm.md with three
// members on loopback, for each version of etcd that kubeadm installs.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { binary } from "../interop/binaries.mjs";
import { startCluster } from "../support/cluster.mjs";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { portalScript } from "../support/servers.mjs";
import { retry } from "../support/until.mjs";
import { output } from "./containers.mjs";

/** With these flags, a member that misses one round of writes needs a snapshot. */
const asPortal = { kind: "portal", args: ["--snapshot-count=20", "--snapshot-catchup-entries=10"] };
const writesPerRound = 200;

const folder = useFolder("control-planes");

describe.for(["3.5", "3.6"])("etcd %s", (version) => {
  let cluster;
  let first, second, third;
  let write, verify;
  beforeAll(async () => {
    const etcdBinary = binary(`etcd-${version}`);
    cluster = await startCluster({ kinds: ["etcd", "etcd", "etcd"], etcdBinary });
    [first, second, third] = cluster.members;
    ({ write, verify } = workload(cluster));
  });
  afterAll(() => cluster?.stop());
  skipAfterFailure();

  const restart = async (member, options) => {
    await member.terminate();
    await write();
    await member.start(options);
    await verify();
  };

  test("one member converts while the others serve", () => restart(first, asPortal));

  test("a lagging etcd installs Portal's snapshot, and restarts from it", async () => {
    await (await cluster.leader()).client.call("moveLeader", { targetID: first.id });
    await restart(second);
    const metrics = await (await fetch(`http://${second.endpoint}/metrics`)).text();
    assert.match(metrics, /^etcd_network_snapshot_receive_success\S* [1-9]/m);
    await restart(second);
  });

  test("a converted member is replaced by a new etcd", async () => {
    await restart(second, asPortal);
    await cluster.replace(second);
    await verify();
  });

  test("the other members convert", async () => {
    for (const member of [second, third]) await restart(member, asPortal);
    const versionOf = async () => (await fetch(`http://${first.endpoint}/version`)).json();
    await retry(async () => assert.equal((await versionOf()).etcdcluster, "3.7.0"));
  });

  test("all members return to etcd", async () => {
    for (const member of cluster.members) await member.terminate();
    const file = join(folder, `${version}.db`);
    const source = `--data-dir=${first.dataDir}`;
    await output([portalScript, "snapshot", "save", file, source, "--for-etcd"]);
    for (const { name, peerUrl, dataDir } of cluster.members) {
      rmSync(dataDir, { recursive: true });
      await output([
        ...[binary(`etcdutl-${version}`), "snapshot", "restore", file, `--data-dir=${dataDir}`],
        ...[`--name=${name}`, `--initial-advertise-peer-urls=${peerUrl}`],
        `--initial-cluster=${cluster.initialCluster}`,
      ]);
    }
    await Promise.all(cluster.members.map((member) => member.start()));
    await restart(first);
  });
});

function workload(cluster) {
  let written = 0;
  const all = { key: Buffer.from("/"), rangeEnd: Buffer.from("0") };
  return {
    async write() {
      for (let round = 0; round < writesPerRound; round++) {
        const { client } = cluster.running[round % cluster.running.length];
        const key = Buffer.from(`/registry/${written++}`);
        await retry(() => client.call("put", { key, value: key }));
      }
    },
    /** Checks that each member has every key, and knows every member's name and address. */
    async verify() {
      const expected = cluster.members.map(({ name, endpoint }) => `${name} http://${endpoint}`);
      for (const { client } of cluster.members) {
        assert.equal((await retry(() => client.call("range", all), 20_000)).count, written);
        const { members } = await client.call("memberList");
        assert.deepEqual(members.map((one) => `${one.name} ${one.clientURLs}`).sort(), expected);
      }
      assert.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1);
    },
  };
}
