// Checks that service discovery interoperates with etcd's Go naming packages. Portal's channels
// must resolve endpoints that Go registered, and vice versa. The registry is first a real etcd and
// then Portal. Prints "N passed, N failed".
import { strict as assert } from "node:assert";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import {
  Client,
  channelResolvers,
  KeptKeys,
  registerEndpoint,
} from "../../dist/src/client/index.js";
import { Channel } from "../../dist/src/rpc/grpc/client/channel.js";
import { createClient } from "../../dist/src/rpc/grpc/client/client.js";
import { HealthService } from "../../dist/src/rpc/grpc/server/health.js";
import { GrpcServer } from "../../dist/src/rpc/grpc/server/server.js";
import { HealthDefinition } from "../../dist/src/wire/generated/health.js";
import { startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { startEtcd } from "./etcd-process.mjs";
import { Suite } from "./support/suite.mjs";

const suite = new Suite("naming");
const namingBinary = binary("naming");
const service = "shop/orders";

for (const [name, start] of [
  ["etcd", startEtcd],
  ["portal", () => startPortal()],
]) {
  await suite.test(`${name}: Go and Portal clients resolve each other's endpoints`, async () => {
    const store = await start();
    const client = new Client({ endpoints: [store.endpoint] });
    const keys = new KeptKeys({}, { client });
    const server = new GrpcServer();
    new HealthService().register(server);
    const { port } = await server.listen({ port: 0 });
    const ours = `127.0.0.1:${port}`;
    const leave = await registerEndpoint(keys, service, { address: ours });
    const theirs = await serveInGo(store.endpoint);

    assert.deepEqual(await callFromGo(store.endpoint), [ours, theirs.address].sort());
    const channel = new Channel(`etcd:///${service}`, {
      resolvers: channelResolvers(client),
      balancer: "round_robin",
    });
    const health = createClient(HealthDefinition, channel);
    const answering = () =>
      channel
        .statistics()
        .subchannels.filter((one) => one.callsStarted > 0 && one.state === "READY")
        .map((one) => one.address)
        .sort();
    await until(async () => {
      await health.check({ service: "" }, { timeoutMs: 10_000 });
      return answering().length === 2;
    });
    assert.deepEqual(answering(), [ours, theirs.address].sort());
    await theirs.stop();
    await until(() => answering().length === 1);
    await health.check({ service: "" }, { timeoutMs: 10_000 });

    await channel.close();
    await leave();
    await server.shutdown(1_000);
    await keys.close();
    await client.close();
    await store.stop();
  });
}
suite.finish();

async function serveInGo(endpoint) {
  const child = spawn(namingBinary, ["serve", endpoint, service], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const [address] = await once(createInterface({ input: child.stdout }), "line");
  return {
    address,
    async stop() {
      child.stdin.end();
      await once(child, "exit");
    },
  };
}

/** Calls the service from the Go program, and returns the distinct addresses that responded. */
async function callFromGo(endpoint) {
  const seen = new Set();
  for (let attempt = 0; attempt < 10 && seen.size < 2; attempt++) {
    const { stdout } = await promisify(execFile)(namingBinary, ["ask", endpoint, service, "20"]);
    for (const address of stdout.trim().split("\n")) seen.add(address);
  }
  return [...seen].sort();
}

async function until(condition) {
  for (let attempt = 0; attempt < 300; attempt++) {
    if (await condition()) return;
    await sleep(100);
  }
  throw new Error("condition not met within 30 s");
}
