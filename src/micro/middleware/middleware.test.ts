import {
  type Context,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanStatusCode,
  type Tracer,
  trace,
} from "@opentelemetry/api";
import { Registry } from "prom-client";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { createClient } from "../client/create-client.ts";
import { defineService } from "../contract/contract.ts";
import { createTestClient, LocalClient } from "../local/local-client.ts";
import { LocalServer } from "../local/local-server.ts";
import { LocalServices } from "../local/local-services.ts";
import { bulkhead } from "./bulkhead.ts";
import { metrics } from "./metrics.ts";
import { rateLimit } from "./rate-limit.ts";
import { tracing } from "./tracing.ts";

const contract = defineService("jobs", {
  run: { request: z.string(), response: z.string() },
  list: { response: z.string(), stream: "response" },
});

async function* list() {
  yield "a";
  yield "b";
}

test("bulkhead runs, queues or rejects calls according to its limits", async () => {
  const open: (() => void)[] = [];
  const jobs = createTestClient(
    contract,
    { run: (name) => new Promise((resolve) => open.push(() => resolve(name))), list },
    { middleware: [bulkhead({ running: 2, queued: 2 })] },
  );
  const caller = new AbortController();
  const calls = ["a", "b", "c"].map((name) => jobs.run(name));
  const impatient = jobs.run("d", { signal: caller.signal });
  const refused = jobs.run("e");
  await expect(refused).rejects.toMatchObject({ code: Status.RESOURCE_EXHAUSTED });
  caller.abort();
  await expect(impatient).rejects.toMatchObject({ code: Status.CANCELLED });
  expect(open.length).toBe(2);
  // The cancelled call has freed its place in the queue.
  calls.push(jobs.run("f"));
  for (let i = 0; i < 4; i++) {
    await vi.waitFor(() => expect(open.length).toBeGreaterThan(i), patience);
    open[i]?.();
  }
  expect(await Promise.all(calls)).toEqual(["a", "b", "c", "f"]);
  // Another endpoint has its own slots, and a stream frees its slot when it ends.
  for (let i = 0; i < 5; i++) for await (const _ of jobs.list());
});

test("rateLimit keeps a separate limit for each key", async () => {
  const clock = new ManualClock();
  const by = (call: { readonly headers: Readonly<Record<string, string>> }) =>
    call.headers["x-tenant"] ?? "";
  const jobs = createTestClient(
    contract,
    { run: (name) => name, list },
    { middleware: [rateLimit({ perSecond: 1, burst: 2, by, clock })] },
  );
  const blue = { headers: { "x-tenant": "blue" } };
  await jobs.run("a", blue);
  await jobs.run("b", blue);
  const tooMuch = { code: Status.RESOURCE_EXHAUSTED };
  await expect(jobs.run("c", blue)).rejects.toMatchObject(tooMuch);
  await jobs.run("d");
  clock.advance(1_000);
  await jobs.run("e", blue);
  await expect(jobs.run("f", blue)).rejects.toMatchObject(tooMuch);
});

test("metrics counts calls on both sides and measures streams until they end", async () => {
  const register = new Registry();
  const services = new LocalServices();
  const server = new LocalServer({ services, middleware: [metrics({ register })] });
  server.handle(contract, {
    run: () => {
      throw new StatusError(Status.NOT_FOUND, "no");
    },
    list,
  });
  await server.start();
  const client = new LocalClient({ services, middleware: [metrics({ register })] });
  const jobs = createClient(contract, client);
  await jobs.run("a").catch(() => undefined);
  for await (const _ of jobs.list()) {
    expect(await register.metrics()).toContain(
      'micro_calls_running{side="server",service="jobs",endpoint="list"} 1',
    );
  }
  const text = await register.metrics();
  for (const side of ["client", "server"]) {
    const name = `side="${side}",service="jobs"`;
    expect(text).toContain(`micro_call_seconds_count{${name},endpoint="run",code="NOT_FOUND"} 1`);
    expect(text).toContain(`micro_call_seconds_count{${name},endpoint="list",code="OK"} 1`);
    expect(text).toContain(`micro_calls_running{${name},endpoint="list"} 0`);
  }
});

test("tracing links client and server spans with W3C headers", async () => {
  const spans: { name: string; parent: SpanContext | undefined; own: SpanContext; code: number }[] =
    [];
  const tracer = {
    startSpan(name: string, _options: unknown, parent: Context = ROOT_CONTEXT): Span {
      const from = trace.getSpanContext(parent);
      const spanId = String(spans.length + 1).padStart(16, "0");
      const own = { traceId: from?.traceId ?? "a".repeat(32), spanId, traceFlags: 1 };
      const record = { name, parent: from, own, code: 0 };
      spans.push(record);
      return Object.assign(trace.wrapSpanContext(own), {
        setStatus({ code }: { code: number }) {
          record.code = code;
          return this;
        },
      });
    },
  } as unknown as Tracer;
  const headers: (string | undefined)[] = [];
  const services = new LocalServices();
  const server = new LocalServer({ services, middleware: [tracing({ tracer })] });
  server.handle(contract, {
    run: (_, call) => {
      headers.push(call.headers.traceparent);
      throw new StatusError(Status.NOT_FOUND, "no");
    },
    list,
  });
  await server.start();
  const client = new LocalClient({ services, middleware: [tracing({ tracer })] });
  await createClient(contract, client)
    .run("a")
    .catch(() => undefined);
  expect(headers).toEqual([`00-${"a".repeat(32)}-${"1".padStart(16, "0")}-01`]);
  expect(spans.map(({ name }) => name)).toEqual(["jobs/run", "jobs/run"]);
  expect(spans[1]?.parent).toMatchObject({ spanId: spans[0]?.own.spanId, isRemote: true });
  expect(spans.map(({ code }) => code)).toEqual([SpanStatusCode.ERROR, SpanStatusCode.ERROR]);
});
