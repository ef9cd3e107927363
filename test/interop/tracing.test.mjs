// Compares Portal's traces with etcd's, using a collector built on OpenTelemetry's Go protobuf
// types. The same traced calls must produce spans with the same names, trace id and attributes.
// Portal's spans must also have the caller's span as their parent.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { onTestFinished, test } from "vitest";
import { sendRequest } from "../support/etcd/gateway-client.mjs";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { serverKinds, startServerForTest } from "./fixtures.mjs";

const traceId = "0af7651916cd43dd8448eb211c80319c";
const parentId = "b7ad6b7169203331";

test.each(serverKinds)("%s: exports a span to the collector for each traced call", async (kind) => {
  const collector = await startCollector();
  const args = [
    "--enable-distributed-tracing",
    `--distributed-tracing-address=${collector.address}`,
    "--distributed-tracing-service-name=kv",
    "--distributed-tracing-instance-id=one",
  ];
  const server = await startServerForTest(kind, { args });
  const headers = { "grpc-metadata-traceparent": `00-${traceId}-${parentId}-01` };
  const put = { path: "/v3/kv/put", body: '{"key":"YQ==","value":"YQ=="}' };
  await sendRequest(server.endpoint, { ...put, headers });
  await sendRequest(server.endpoint, put);
  await sendRequest(server.endpoint, { path: "/v3/lease/revoke", body: '{"ID":5}', headers });
  const names = ["etcdserverpb.KV/Put", "etcdserverpb.Lease/LeaseRevoke"];
  const spans = await collector.spans(names);
  for (const span of spans) {
    const { traceId: trace, parentId: parent, kind: spanKind, resource, attributes } = span;
    assert.equal(trace, traceId);
    if (kind === "portal") assert.equal(parent, parentId);
    assert.equal(spanKind, "SPAN_KIND_SERVER");
    assert.equal(resource["service.name"], "kv");
    assert.equal(resource["service.instance.id"], "one");
    // Newer semantic conventions include the service name in rpc.method.
    const method = [attributes["rpc.service"], attributes["rpc.method"]].filter(Boolean);
    assert.equal(method.join("/"), span.name);
    assert.equal(span.unknown, 0);
    assert.ok(span.nanos > 0 && span.nanos < 10e9, `implausible duration: ${span.nanos} ns`);
    assert.ok(
      Math.abs(span.start / 1e6 - Date.now()) <= 60_000,
      `implausible start: ${span.start} ns`,
    );
  }
});

async function startCollector() {
  const child = spawn(binary("otlpcollector"), { stdio: ["pipe", "pipe", "inherit"] });
  onTestFinished(() => {
    child.stdin.end();
    return once(child, "exit");
  });
  const lines = createInterface({ input: child.stdout });
  const [address] = await once(lines, "line");
  const seen = [];
  lines.on("line", (line) => seen.push(JSON.parse(line)));
  return {
    address,
    /** Waits for a span with each of these names, and returns them. */
    spans: (names) =>
      until(
        () => `the spans arrive. So far there are: ${seen.map(({ name }) => name).join(", ")}`,
        () => {
          const found = names.map((name) => seen.find((span) => span.name === name));
          return found.every(Boolean) && found;
        },
      ),
  };
}
