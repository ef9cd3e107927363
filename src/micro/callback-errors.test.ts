// Checks that an exception from the application's own code is reported instead of being lost.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Gauge, Registry } from "prom-client";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { logTo } from "../base/log/text-log.ts";
import { Status } from "../base/status.ts";
import { patience } from "../base/testing/patience.ts";
import { LiveView } from "../client/watch/live-view.ts";
import type { Call } from "./call/call.ts";
import { createClient } from "./client/create-client.ts";
import { standardCodecs } from "./codec/codecs.ts";
import { jsonCodec } from "./codec/json-codec.ts";
import { Config } from "./config/config.ts";
import { fromFile } from "./config/sources.ts";
import { defineService } from "./contract/contract.ts";
import { Gateway, type GatewayOptions } from "./gateway/gateway.ts";
import { MemoryRegistry } from "./registry/memory-registry.ts";
import { Service, type ServiceOptions } from "./service/service.ts";
import { HttpTransport } from "./transport/http-transport.ts";

const greeter = defineService("greeter", {
  hello: { request: z.string(), response: z.string() },
  ticks: { request: z.string(), response: z.int(), stream: "response" },
});

const fail = (message: string) => (): never => {
  throw new TypeError(message);
};

async function* ticks(failure: string, { signal }: Call) {
  const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
  try {
    yield 1;
    await aborted;
    signal.throwIfAborted();
  } finally {
    if (failure !== "") fail(failure)();
  }
}

async function setUp(options: ServiceOptions = {}) {
  const lines: string[] = [];
  const log = logTo({ warn: () => {}, error: (line) => lines.push(line) });
  const registry = new MemoryRegistry();
  const handlers = { hello: (name: string) => `Hello ${name}`, ticks };
  const service = new Service(greeter, handlers, { registry, log, propagateMs: 1, ...options });
  await service.start();
  const client = createClient(greeter, { registry, transports: [new HttpTransport()] });
  onTestFinished(async () => {
    await client.close();
    await Promise.allSettled([service.stop()]);
    await registry.close();
  });
  const startGateway = async (more: Partial<GatewayOptions>) => {
    const gateway = new Gateway({ registry, log, ...more });
    onTestFinished(() => gateway.close());
    await gateway.start();
    return { address: gateway.address };
  };
  return { lines, service, client, startGateway };
}

function recordWarnings(): () => string {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.join("\n");
}

const transport = () => ({ transport: new HttpTransport() });

test("a service logs a metric whose collection fails", async () => {
  const register = new Registry();
  new Gauge({ name: "jobs", help: "Jobs.", registers: [register], collect: fail("no queue") });
  const { lines, service } = await setUp({ pages: { address: "127.0.0.1:0", register } });
  expect((await fetch(`http://${service.pagesAddress}/metrics`)).status).toBe(500);
  expect(lines).toEqual([expect.stringMatching(/\/metrics.*no queue/)]);
});

test("a service throws the first failure of its stop, and logs the others", async () => {
  const { lines, service } = await setUp({ beforeStop: fail("first"), afterStop: fail("second") });
  await expect(service.stop()).rejects.toThrow("first");
  expect(lines).toEqual([expect.stringContaining("second")]);
});

test("a service logs the exception of a codec", async () => {
  const codecs = standardCodecs.with({ ...jsonCodec, decode: fail("no dictionary") });
  const { lines, client } = await setUp({ ...transport(), codecs });
  await expect(client.hello("Ann")).rejects.toThrow("internal error");
  expect(lines).toEqual([expect.stringMatching(/hello.*no dictionary/)]);
});

test("JSON that a protobuf type cannot read is the caller's error", () => {
  const type = { toJSON: String, fromJSON: fail("no such enum") } as never;
  expect(() => jsonCodec.decode(Buffer.from("{}"), type)).toThrow(
    expect.objectContaining({ code: Status.INVALID_ARGUMENT }),
  );
});

test("a service logs what a streaming handler throws after its caller has left", async () => {
  const { lines, client } = await setUp(transport());
  for (const failure of ["", "cannot release the cursor"]) {
    for await (const _ of client.ticks(failure)) break;
  }
  await expect.poll(() => lines, patience).toEqual([expect.stringContaining("release the cursor")]);
});

test.each([
  ["throws", fail("no such entry")],
  ["rejects", (async () => fail("no such entry")()) as never],
])("a gateway hides a service if expose %s", async (_, expose) => {
  const { lines, client, startGateway } = await setUp(transport());
  const calling = client.hello("Ann", await startGateway({ expose }));
  await expect(calling).rejects.toMatchObject({ code: Status.UNIMPLEMENTED });
  expect(lines).toContainEqual(expect.stringContaining("no such entry"));
});

test("a gateway logs the exception of a middleware", async () => {
  const { lines, client, startGateway } = await setUp(transport());
  const options = await startGateway({ middleware: [fail("no session store")] });
  await expect(client.hello("Ann", options)).rejects.toThrow("internal error");
  expect(lines).toEqual([expect.stringMatching(/hello.*no session store/)]);
});

test("a LiveView without a logger emits the exception of onChange as a warning", async () => {
  const warnings = recordWarnings();
  const entry = { key: "a", value: new Uint8Array(0), createRevision: 1, modRevision: 1 };
  const store = { read: async () => ({ entries: [entry], revision: 1 }), async *watch() {} };
  await using view = new LiveView({ prefixes: ["a"], onChange: fail("no handler") }, { store });
  await view.ready;
  expect(warnings()).toContain("no handler");
});

test("a Config without a logger warns about a rounded integer", async () => {
  const warnings = recordWarnings();
  const directory = mkdtempSync(join(tmpdir(), "portal-config-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "app.yaml");
  writeFileSync(path, "channel: 9007199254740993\n");
  await using _ = await Config.open([fromFile(path)]);
  expect(warnings()).toContain("9007199254740993 is too large");
});
