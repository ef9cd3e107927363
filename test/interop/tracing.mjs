// Compares Portal's traces with etcd's, using a collector built on OpenTelemetry's Go protobuf
// types. The same traced calls must produce spans with the same names, trace id and attributes.
// Portal's spans must also have the caller's span as their parent.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { sendRequest } from "../support/etcd/gateway-client.mjs";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { Suite } from "./support/suite.mjs";

const suite = new Suite("tracing");
const collectorBinary = binary("otlpcollector");
const traceId = "0af7651916cd43dd8448eb211c80319c";
const parentId = "b7ad6b7169203331";

for (const kind of ["etcd", "portal"]) {
  await suite.test(`${kind}: exports a span to the collector for each traced call`, async () => {
    const collector = await startCollector();
    const args = [
      "--enable-distributed-tracing",
      `--distributed-tracing-address=${collector.address}`,
      "--distributed-tracing-service-name=kv",
      "--distributed-tracing-instance-id=one",
    ];
    const server = await (kind === "etcd"
      ? startEtcd({ binary: binary("etcd"), args })
      : startPortal({ args }));
    const headers = { "grpc-metadata-traceparent": `00-${traceId}-${parentId}-01` };
    const put = { path: "/v3/kv/put", body: '{"key":"YQ==","value":"YQ=="}' };
    await sendRequest(server.endpoint, { ...put, headers });
    await sendRequest(server.endpoint, put);
    await sendRequest(server.endpoint, { path: "/v3/lease/revoke", body: '{"ID":5}', headers });
    const names = ["etcdserverpb.KV/Put", "etcdserverpb.Lease/LeaseRevoke"];
    const spans = await collector.spans(names);
    await server.stop();
    await collector.stop();
    for (const span of spans) {
      const { traceId: trace, parentId: parent, kind: spanKind, resource, attributes } = span;
      check("trace", trace, traceId);
      if (kind === "portal") check("parent", parent, parentId);
      check("kind", spanKind, "SPAN_KIND_SERVER");
      check("service", resource["service.name"], "kv");
      check("instance", resource["service.instance.id"], "one");
      // Newer semantic conventions include the service name in rpc.method.
      const method = [attributes["rpc.service"], attributes["rpc.method"]].filter(Boolean);
      check("method", method.join("/"), span.name);
      check("unknown bytes", span.unknown, 0);
      if (!(span.nanos > 0 && span.nanos < 10e9))
        throw new Error(`implausible span duration: ${span.nanos} ns`);
      if (Math.abs(span.start / 1e6 - Date.now()) > 60_000)
        throw new Error(`implausible span start time: ${span.start} ns`);
    }
  });
}
suite.finish();

function check(what, seen, expected) {
  if (seen !== expected) throw new Error(`${what}: ${seen} instead of ${expected}`);
}

async function startCollector() {
  const child = spawn(collectorBinary, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout });
  const [address] = await once(lines, "line");
  const seen = [];
  lines.on("line", (line) => seen.push(JSON.parse(line)));
  return {
    address,
    /** Waits for a span with each of these names, and returns them. */
    async spans(names) {
      for (let attempt = 0; attempt < 300; attempt++) {
        const found = names.map((name) => seen.find((span) => span.name === name));
        if (found.every(Boolean)) return found;
        await sleep(100);
      }
      throw new Error(
        `timed out waiting for spans; received: ${seen.map(({ name }) => name).join(", ")}`,
      );
    },
    async stop() {
      child.stdin.end();
      await once(child, "exit");
    },
  };
}
