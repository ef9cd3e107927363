// Checks that service discovery interoperates with etcd's Go naming packages. Portal's channels
// must resolve endpoints that Go registered, and vice versa. The registry is first a real etcd and
// then Portal.

import { strict as assert } from "node:assert";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { test } from "vitest";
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
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { serverKinds, startServerForTest } from "./fixtures.mjs";

const service = "shop/orders";

test.each(serverKinds)("%s: Go and Portal clients resolve each other's endpoints", async (kind) => {
  const store = await startServerForTest(kind);
  const client = new Client({ endpoints: [store.endpoint] });
  const keys = new KeptKeys({}, { client });
  const server = new GrpcServer();
  new HealthService().register(server);
  const { port } = await server.listen({ host: "127.0.0.1", port: 0 });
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
  await until("both servers answer", async () => {
    await health.check({ service: "" }, { timeoutMs: 10_000 });
    return answering().length === 2;
  });
  assert.deepEqual(answering(), [ours, theirs.address].sort());
  await theirs.stop();
  await until("the Go server is gone", () => answering().length === 1);
  await health.check({ service: "" }, { timeoutMs: 10_000 });

  await channel.close();
  await leave();
  await server.shutdown(1_000);
  await keys.close();
  await client.close();
});

async function serveInGo(endpoint) {
  const child = spawn(binary("naming"), ["serve", endpoint, service], {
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
    const { stdout } = await promisify(execFile)(binary("naming"), [
      "ask",
      endpoint,
      service,
      "20",
    ]);
    for (const address of stdout.trim().split("\n")) seen.add(address);
  }
  return [...seen].sort();
}
