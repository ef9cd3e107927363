import { afterEach, expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { Channel } from "../../../rpc/grpc/client/channel.ts";
import { createClient } from "../../../rpc/grpc/client/client.ts";
import { Metadata } from "../../../rpc/grpc/metadata.ts";
import { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import { HealthDefinition } from "../../../wire/generated/health.ts";
import {
  type ExportTraceServiceRequest,
  type Span,
  TraceServiceDefinition,
} from "../../../wire/generated/otlp.ts";
import { SpanExporter } from "./span-exporter.ts";
import { Tracer, traceContextOf } from "./tracer.ts";

const closers: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** Returns a clock whose timers fire when `fire` is called. */
function manualTimers() {
  const due: (() => void)[] = [];
  let now = 0;
  return {
    clock: {
      now: () => now,
      setTimer: (_ms: number, callback: () => void) => {
        due.push(callback);
        return { cancel: () => void due.splice(due.indexOf(callback), 1) };
      },
    },
    fire: () => {
      now += 5000;
      for (const callback of due.splice(0)) callback();
    },
  };
}

async function serve(server: GrpcServer) {
  const { port } = await server.listen({ host: "127.0.0.1" });
  const channel = new Channel(`127.0.0.1:${port}`);
  closers.push(
    () => server.shutdown(100),
    () => channel.close(),
  );
  return channel;
}

/** Starts a traced server and a collector that records the spans it receives. */
async function world(perMillion: number) {
  const collected: ExportTraceServiceRequest[] = [];
  const collector = new GrpcServer();
  collector.addService(TraceServiceDefinition, {
    export: (request) => {
      collected.push(request);
      return {};
    },
  });
  const toCollector = createClient(TraceServiceDefinition, await serve(collector));
  const timers = manualTimers();
  const exporter = new SpanExporter(
    { serviceName: "etcd", instanceId: "one", version: "1" },
    { clock: timers.clock, log: silentLogger, send: (request) => toCollector.export(request) },
  );
  let nanos = 1_000n;
  const tracer = new Tracer({
    perMillion,
    add: (span) => exporter.add(span),
    nowNanos: () => (nanos += 1n),
  });
  const server = new GrpcServer({ interceptors: [tracer] });
  server.addService(HealthDefinition, {
    check: ({ service }) => {
      if (service === "bad") throw new StatusError(Status.UNAVAILABLE, "not now");
      return { status: 1 };
    },
  });
  const client = createClient(HealthDefinition, await serve(server));
  return { client, collected, exporter };
}

function spansOf(collected: readonly ExportTraceServiceRequest[]): Span[] {
  return collected.flatMap((one) =>
    one.resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap(({ spans }) => spans)),
  );
}

const traceId = "0af7651916cd43dd8448eb211c80319c";
const parent = `00-${traceId}-b7ad6b7169203331-01`;

test("a sampled call's span is a child of the caller's and records the status", async () => {
  const { client, collected, exporter } = await world(0);
  const metadata = new Metadata({ traceparent: parent, tracestate: "a=b" });
  await client.check({}, { metadata });
  await client.check({ service: "bad" }, { metadata }).catch(() => {});
  await client.check({});
  await client.check({}, { metadata: new Metadata({ traceparent: parent.replace(/1$/, "0") }) });
  await exporter.close();
  const spans = spansOf(collected);
  expect(spans).toHaveLength(2);
  const [good, bad] = spans as [Span, Span];
  expect(Buffer.from(good.traceId).toString("hex")).toBe(traceId);
  expect(Buffer.from(good.parentSpanId).toString("hex")).toBe("b7ad6b7169203331");
  expect(good.spanId).toHaveLength(8);
  expect(good).toMatchObject({
    name: "grpc.health.v1.Health/Check",
    kind: 2,
    traceState: "a=b",
    status: undefined,
  });
  expect(good.endTimeUnixNano).toBeGreaterThan(good.startTimeUnixNano);
  expect(bad.status).toEqual({ code: 2, message: "not now" });
  expect(collected[0]?.resourceSpans[0]?.resource?.attributes.map(({ key }) => key)).toEqual([
    "service.name",
    "service.instance.id",
  ]);
});

test("samples calls that have no trace context", async () => {
  const { client, collected, exporter } = await world(1_000_000);
  await Promise.all(Array.from({ length: 20 }, () => client.check({})));
  await exporter.close();
  const spans = spansOf(collected);
  expect(spans).toHaveLength(20);
  expect(new Set(spans.map((span) => Buffer.from(span.traceId).toString("hex"))).size).toBe(20);
  expect(spans.every((span) => span.parentSpanId.length === 0)).toBe(true);
});

test("bounds the queue and the batches, and drops spans while the collector is down", async () => {
  const timers = manualTimers();
  const sent: number[] = [];
  let works = false;
  const exporter = new SpanExporter(
    { serviceName: "etcd", instanceId: "", version: "1" },
    {
      clock: timers.clock,
      log: silentLogger,
      send: async (request) => {
        sent.push(spansOf([request]).length);
        if (!works) throw new Error("away");
      },
    },
  );
  for (let i = 0; i < 5000; i++) exporter.add({} as Span);
  expect(exporter.dropped).toBe(5000 - 512 - 2048);
  await expect.poll(() => sent.length).toBe(5);
  expect(sent).toEqual([512, 512, 512, 512, 512]);
  expect(exporter).toMatchObject({ exported: 0, dropped: 5000 });
  works = true;
  exporter.add({} as Span);
  timers.fire();
  await expect.poll(() => exporter.exported).toBe(1);
});

test("ignores a malformed traceparent", () => {
  const read = (traceparent: string) => traceContextOf(["traceparent", traceparent]);
  expect(read(parent)?.sampled).toBe(true);
  expect(read(`cc-${traceId}-b7ad6b7169203331-03-more`)?.sampled).toBe(true);
  for (const bad of [
    "",
    "00",
    `ff-${traceId}-b7ad6b7169203331-01`,
    `00-${"0".repeat(32)}-b7ad6b7169203331-01`,
    `00-${traceId}-${"0".repeat(16)}-01`,
    `${parent}-more`,
    parent.toUpperCase(),
  ]) {
    expect(read(bad)).toBeUndefined();
  }
});
