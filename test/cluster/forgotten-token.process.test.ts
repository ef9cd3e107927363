// A member that restarts forgets the simple tokens. These tests check that the views of all members
// do not take it for a member that is down.

import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { patience, patienceMs } from "../../src/base/testing/patience.ts";
import { Client, type ClientOptions } from "../../src/client/index.ts";
import { ClusterMonitor } from "../../src/dashboard/server/cluster-monitor.ts";
import { LoadCollector } from "../../src/operations/load/load-collector.ts";
import { type Cluster, startCluster } from "../support/cluster.mjs";
import { steadyLeaderFlags } from "../support/stretch.ts";

const auth = { name: "root", password: "secret" };
const loadOptions = {
  order: "load",
  maxRows: 1,
  windowMs: 10_000,
  timeoutMs: patienceMs,
  graceMs: patienceMs,
} as const;

let cluster: Cluster;
let endpoint: string;
let restarted: string;
/** These logins precede the restart. */
let token: string;
let root: Client;
let collector: LoadCollector;

beforeAll(async () => {
  cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasProxies: false,
    args: [...steadyLeaderFlags, "--bcrypt-cost=4"],
  });
  endpoint = (await cluster.leader()).endpoint;
  const follower = await cluster.follower();
  restarted = follower.name;
  root = new Client({ endpoints: endpoint, timeoutMs: patienceMs, auth });
  await root.as("").auth.userAdd("root", { password: auth.password });
  await root.as("").auth.userGrantRole("root", "root");
  await root.as("").auth.enable();
  token = await root.auth.authenticate("root", auth.password);
  collector = new LoadCollector(root);
  await collector.collect(loadOptions);
  await follower.terminate();
  await follower.start({ wait: false });
  const direct = connect({ endpoints: follower.endpoint });
  const ask = () => direct.maintenance.status({ token });
  await vi.waitFor(() => expect(ask()).rejects.toThrow("invalid auth token"), patience);
  await direct.close();
});
afterAll(async () => {
  await collector?.close();
  await root?.close();
  await cluster?.stop();
});

function connect(options: ClientOptions): Client {
  return new Client({ timeoutMs: patienceMs, ...options });
}

function monitorOf(client: Client): () => Promise<unknown> {
  const monitor = new ClusterMonitor({ client, fetchText: async () => "" });
  onTestFinished(() => monitor.close());
  return async () => (await monitor.view(token, 0)).members.find(({ name }) => name === restarted);
}

test("the dashboard reads the member's status with its own login", async () => {
  await expect.poll(monitorOf(root), patience).toHaveProperty("status.term");
});

test("a dashboard without a login reports that the member refuses the session", async () => {
  const anonymous = connect({ endpoints: endpoint });
  onTestFinished(() => anonymous.close());
  await expect.poll(monitorOf(anonymous), patience).toMatchObject({ refusesSession: true });
});

test("a collector with a login includes the member again", async () => {
  expect(await collector.collect(loadOptions)).toMatchObject({ missing: [] });
});

test("a collector does not replace a viewer's token with its own login", async () => {
  expect(await collector.collect({ ...loadOptions, token })).toMatchObject({
    missing: [{ name: restarted, problem: expect.stringContaining("sign in again") }],
  });
});
