// Checks what a member answers before it knows the cluster's users and permissions, for every
// request that it has a handler for. test/interop/starting/ compares the same results with etcd's.

import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { byLength } from "../support/length.ts";
import { runScenario, scenarios } from "../support/starting-member.mjs";
import { retry } from "../support/until.mjs";

const names = Object.keys(scenarios);
const alwaysAnswered = ["client", "metrics"].flatMap((port) =>
  ["/livez", "/health?serializable=true", "/metrics"].flatMap((path) => [
    [`${port} ${path}`, "HTTP 200"],
    [`${port} ${path} with a token`, "HTTP 200"],
  ]),
);

test.concurrent.for(
  byLength({ short: names.slice(0, 1), full: ["a join", "a restore"], long: names }),
)("a member is alive and serves nothing else during %s", async (name, { expect }) => {
  const { held, serving, watched } = await runScenario(name, { kind: "portal" });
  const answered = Object.entries(held).filter(([, outcome]) => outcome !== "withheld");
  expect(Object.fromEntries(answered)).toEqual(Object.fromEntries(alwaysAnswered));
  expect(watched.cancelReason).toContain("user name is empty");
  expect(serving).toMatchObject({
    "grpc /etcdserverpb.KV/Range": "status 3",
    "gateway /v3/kv/range": "HTTP 400",
    "websocket /v3/watch": "HTTP 101",
    "native MsgGetReq": "status 3",
    "client /config/local/log": "HTTP 403",
  });
});

test("a snapshot that changes the rules ends the watches that it forbids", async () => {
  const args = ["--bcrypt-cost=4", "--snapshot-count=5", "--snapshot-catchup-entries=2"];
  // A member that has been cut off for longer than this would end the watch before the snapshot arrives.
  args.push("--election-timeout=10000");
  const cluster = await startCluster({ kinds: ["portal", "portal", "portal"], args });
  onTestFinished(() => cluster.stop());
  const { client } = await cluster.leader();
  const behind = await cluster.follower();
  const key = Buffer.from("secret");
  const watch = behind.client.open("watch");
  watch.send({ requestUnion: { $case: "createRequest", value: { key } } });
  await watch.next();
  const others = cluster.names.filter((name) => name !== behind.name);
  cluster.network.partition([[behind.name], others], "cut");
  const login = { name: "root", password: "root" };
  await retry(() => client.call("userAdd", login));
  await client.call("userGrantRole", { user: "root", role: "root" });
  await client.call("authEnable");
  const { token } = await client.call<{ token: string }>("authenticate", login);
  for (let i = 0; i < 30; i++) await client.call("put", { key, value: key }, { token });
  cluster.network.heal();
  await expect(watch.next()).rejects.toThrow("UNAVAILABLE: etcdserver: user name is empty");
  await expect
    .poll(async () => (await fetch(`http://${behind.endpoint}/metrics`)).text())
    .toMatch(/snapshot_receive_success\S* [1-9]/);
});
