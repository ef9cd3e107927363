// A setup file that gives a test file an etcd cluster of its own, and names it in the environment. The
// project provides the cluster's size. Tests read the environment when they are imported, so the ports
// are chosen now. The members start only if a test runs.
import { afterAll, beforeAll, inject } from "vitest";
import { freePorts } from "../../support/free-ports.mjs";
import { startEtcd } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";

const members = [];
while (members.length < inject("etcdMembers")) {
  const [port, peerPort] = await freePorts(2);
  members.push({ name: `m${members.length}`, port, peerPort });
}
const endpoints = members.map(({ port }) => `127.0.0.1:${port}`);
const peers = members.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`);

process.env.PORTAL_TEST_STORE = `http://${endpoints[0]}`;
process.env.PORTAL_TEST_ENDPOINTS = endpoints.join(",");
// The scheduler's fault tests start and kill members themselves.
process.env.PORTAL_TEST_ETCD = binary("etcd");

const servers = [];
beforeAll(async () => {
  const start = async ({ name, port, peerPort }) => {
    const args = [`--name=${name}`, `--initial-cluster=${peers.join(",")}`];
    servers.push(await startEtcd({ binary: binary("etcd"), port, peerPort, args }));
  };
  await Promise.all(members.map(start));
});
afterAll(async () => {
  // A graceful stop of a cluster's leader would wait for a leadership transfer.
  await Promise.all(servers.map((server) => server.kill().then(() => server.stop())));
});
