// Collects the metric families that Portal's components register, as { name, type, labels, help }.
//
// A member's families declare no label names, so these are read from the samples of a running
// in-memory member. The member is exercised until every family has a sample.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { Registry } from "prom-client";
import { createLogger } from "../../dist/src/base/log/logger.js";
import { MetricRegistry } from "../../dist/src/base/metrics/metric-registry.js";
import { runGrpcProxy } from "../../dist/src/cli/server/grpc-proxy-command.js";
import { addMetrics } from "../../dist/src/groupcache/metrics.js";
import { metrics } from "../../dist/src/micro/middleware/metrics.js";
import { Portal } from "../../dist/src/portal.js";

/** These families have no labels, and some have no samples outside Linux. */
const processFamily = /^(process|os)_/;

/** Returns the families of a member and of a gRPC proxy. */
export async function serverFamilies() {
  // The directory holds only the generated certificate.
  const dataDir = mkdtempSync(join(tmpdir(), "portal-metrics-"));
  const flags = {
    "listen-peer-urls": "http://127.0.0.1:0",
    "peer-auto-tls": true,
    "data-dir": dataDir,
  };
  const outputs = { states: () => [{ name: "stderr", stalledMs: 0, droppedLines: 0 }] };
  const log = createLogger({
    level: "fatal",
    format: "json",
    write() {},
    now: () => 0,
    outputs,
  });
  const options = { memory: true, flags, log };
  const [portal, ofMember] = await recordFamilies(() => Portal.start(options));
  const silentPeer = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  try {
    await once(silentPeer, "listening");
    await exercise(portal, `http://127.0.0.1:${silentPeer.address().port}`);
    const [, ofProxy] = await recordFamilies(() => startAndStopProxy(portal.endpoints[0]));
    return { member: ofMember.map(withLabels), proxy: ofProxy.map(withLabels) };
  } finally {
    await portal.close();
    silentPeer.close();
    rmSync(dataDir, { recursive: true });
  }
}

/** Returns the families of the service toolkit and of the shared cache, which use prom-client. */
export function libraryFamilies() {
  const collect = (register) => {
    const registry = new Registry();
    register(registry);
    return registry
      .getMetricsAsArray()
      .map(({ name, type, labelNames, help }) => ({ name, type, labels: labelNames, help }));
  };
  return {
    micro: collect((register) => metrics({ register })),
    groupcache: collect((registry) => addMetrics(registry, () => [])),
  };
}

/** Runs `start`, and returns its result and the families that it registered. */
async function recordFamilies(start) {
  const registries = new Set();
  // The registries are private to their components. Every component registers a gauge.
  const { gauge } = MetricRegistry.prototype;
  MetricRegistry.prototype.gauge = function (...parameters) {
    registries.add(this);
    gauge.apply(this, parameters);
  };
  try {
    return [await start(), [...registries].flatMap((registry) => registry.families())];
  } finally {
    MetricRegistry.prototype.gauge = gauge;
  }
}

/** Produces samples for the families of requests, health checks, peers and failed promotions. */
async function exercise({ client, endpoints }, peerUrl) {
  await client.put("key", "value");
  await (await fetch(`${endpoints[0]}/readyz`)).text();
  const { member } = await client.cluster.memberAdd([peerUrl], { learner: true });
  await client.cluster.memberPromote(member.id).catch((error) => {
    if (error.reason !== "learnerNotReady") throw error;
  });
}

async function startAndStopProxy(endpoint) {
  const flags = [`--endpoints=${endpoint}`, "--listen-addr=127.0.0.1:0", "--advertise-client-url="];
  const log = new PassThrough();
  // A signal that arrives during startup stops the proxy as soon as it has started.
  const io = { stdout: log, stderr: log, environment: {}, onSignal: (_, stop) => stop() };
  const { exitCode } = await runGrpcProxy(["start", ...flags], io);
  if (exitCode) throw new Error(`Cannot start the gRPC proxy: ${log.read()}`);
}

function withLabels({ name, type, help, read }) {
  if (type === "summary") return { name, type, help, labels: ["quantile"] };
  const samples = [...read()];
  if (samples.length === 0 && !processFamily.test(name)) {
    throw new Error(
      `Cannot find the labels of ${name}: it has no sample. Extend exercise() in tools/docs/metric-families.mjs.`,
    );
  }
  const labels = new Set(samples.flatMap(([ofSample]) => Object.keys(ofSample)));
  return { name, type, help, labels: [...labels].sort() };
}
