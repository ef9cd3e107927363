// Measures the load that 1,000 service instances put on the member that holds their registry. There
// are 100 services of ten instances. Each instance has its own connection and lease, and looks up
// five other services. Run `npm run build` first.
//
//     node bench/micro/registry.mjs [INSTANCES] [ENDPOINT PID]
//
// ENDPOINT and PID select a running etcd or Portal. Without them, the script starts a Portal
// member.
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../dist/src/client/client.js";
import { CachedRegistry } from "../../dist/src/micro/registry/cached-registry.js";
import { PortalRegistry } from "../../dist/src/micro/registry/portal-registry.js";
import { startPortal } from "../../test/support/servers.mjs";
import { cpuSeconds, memoryMegabytes } from "../support/process-stats.mjs";

const [count = "1000", endpoint, pid] = process.argv.slice(2);
const instances = Number(count);
const services = Math.ceil(instances / 10);
const followed = 5;
const steadySeconds = 20;
const batchSize = 50;

const started = endpoint === undefined ? await startPortal() : undefined;
const member = started ?? { endpoint, pid: Number(pid) };
const nameOf = (i) => `service-${i % services}`;
const calledBy = (i) => Array.from({ length: followed }, (_, k) => nameOf(i + 1 + 7 * k));
const record = (i, version = "1.4.2") => ({
  name: nameOf(i),
  version,
  metadata: { team: "payments" },
  endpoints: ["get", "list", "create", "remove"].map((name) => ({ name, metadata: {} })),
  nodes: [{ id: `instance-${i}`, address: `10.0.0.1:${20_000 + i}`, metadata: { zone: "a" } }],
});

const all = Array.from({ length: instances }, () => {
  const client = new Client({
    endpoints: member.endpoint,
    timeoutMs: 60_000,
    connectTimeoutMs: 60_000,
  });
  return {
    client,
    registry: new CachedRegistry(new PortalRegistry(client)),
  };
});

await measure("register", () => inBatches((registry, i) => registry.register(record(i))));
const { kvs } = await all[0].client.getAll({ prefix: "/micro/registry/" });
const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
console.log(`  ${kvs.length} keys, ${Math.round(bytes / kvs.length)} bytes each`);

await measure(`only renew, for ${steadySeconds} s`, () => sleep(steadySeconds * 1_000));

await measure(`find ${followed} services each`, () =>
  inBatches((registry, i) => Promise.all(calledBy(i).map((name) => registry.getService(name)))),
);

await measure(`renew and watch, for ${steadySeconds} s`, () => sleep(steadySeconds * 1_000));

await measure(
  "replace every instance of one service, until all its callers see the change",
  async () => {
    const name = nameOf(0);
    for (let i = 0; i < instances; i += services)
      await all[i].registry.register(record(i, "2.0.0"));
    const callers = all.filter((_, i) => calledBy(i).includes(name));
    for (const { registry } of callers) {
      for (;;) {
        const versions = await registry.getService(name);
        if (versions.every(({ version }) => version === "2.0.0")) break;
        await sleep(1);
      }
    }
    console.log(`  ${callers.length} callers`);
  },
);

await measure("deregister", () => inBatches((registry) => registry.close()));
await Promise.all(all.map(({ client }) => client.close()));
await started?.stop();

/**
 * Runs `work` for the instances in batches. They all share this process, which would miss its
 * deadlines if they ran at once.
 */
async function inBatches(work) {
  for (let i = 0; i < instances; i += batchSize) {
    await Promise.all(all.slice(i, i + batchSize).map(({ registry }, k) => work(registry, i + k)));
  }
}

/**
 * Prints the duration of `work`, and the member's requests, traffic, CPU time and memory during it.
 */
async function measure(name, work) {
  const before = { ...(await readMetrics()), cpu: cpuSeconds(member.pid), atMs: performance.now() };
  await work();
  const seconds = (performance.now() - before.atMs) / 1_000;
  const cpu = cpuSeconds(member.pid) - before.cpu;
  const after = await readMetrics();
  const messages = after.messages - before.messages;
  const kilobytes = (after.bytes - before.bytes) / 1_000;
  const perSecond = `${Math.round(messages / seconds)}/s`;
  const share = `${((100 * cpu) / seconds).toFixed(1)} % of a core`;
  const memory = `${Math.round(memoryMegabytes(member.pid).total)} MiB`;
  console.log(`${name}: ${seconds.toFixed(2)} s, ${messages} requests (${perSecond}),`);
  console.log(
    `  ${kilobytes.toFixed(0)} kB in and out, CPU ${cpu.toFixed(2)} s (${share}), ${memory}`,
  );
}

async function readMetrics() {
  // Avoid keep-alive, because the member may close an idle connection just as it is reused.
  const headers = { connection: "close" };
  const text = await (await fetch(`http://${member.endpoint}/metrics`, { headers })).text();
  const sum = (metric) =>
    [...text.matchAll(new RegExp(`^${metric}(?:\\{[^\\n]*\\})? (\\S+)$`, "gm"))].reduce(
      (total, [, value]) => total + Number(value),
      0,
    );
  return {
    messages: sum("grpc_server_msg_received_total"),
    bytes:
      sum("etcd_network_client_grpc_received_bytes_total") +
      sum("etcd_network_client_grpc_sent_bytes_total"),
  };
}
