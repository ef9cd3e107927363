// Checks the calls between the service toolkit and go-micro, which share a registry in Portal.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../../dist/src/base/status.js";
import { Client } from "../../dist/src/client/index.js";
import {
  createClient,
  defineService,
  Gateway,
  PortalRegistry,
  Service,
} from "../../dist/src/micro/index.js";
import { binary } from "./binaries.mjs";
import { runProgram, startServer } from "./fixtures.mjs";

const endpoints = Object.fromEntries(
  ["Hello", "Inspect", "Wait", "Fail", "Panic", "Missing"].map((name) => [`Greeter.${name}`, {}]),
);
let store;
let client;
let registry;

beforeAll(async () => {
  store = await startServer("portal");
  client = new Client({ endpoints: [store.endpoint] });
  registry = new PortalRegistry(client);
});
afterAll(async () => {
  await registry.close();
  await client.close();
  await store.stop();
});

async function serveInGo(name, variant = "") {
  const child = spawn(binary("go-micro"), ["serve", store.endpoint, name, variant], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  for await (const address of createInterface({ input: child.stdout })) return { address, child };
  throw new Error("go-micro exited before it printed its address");
}

function callerOf(name, options = { registry }) {
  const caller = createClient(defineService(name, endpoints), options);
  onTestFinished(() => caller.close());
  return caller;
}

test("unary calls carry their messages, headers and deadline", async () => {
  await serveInGo("plain");
  const caller = callerOf("plain");
  const names = ["Zoë".repeat(300_000), ...Array.from({ length: 200 }, (_, at) => `n${at}`)];
  const replies = await Promise.all(names.map((name) => caller["Greeter.Hello"]({ name })));
  expect(replies).toEqual(names.map((name) => ({ text: `Hello ${name}` })));
  const seen = await caller["Greeter.Inspect"](
    {},
    { headers: { "x-tenant": "blue" }, timeoutMs: 600_000 },
  );
  expect(seen).toMatchObject({ tenant: "blue", leftMs: expect.closeTo(600_000, -5) });
});

test("every failure of a handler reaches the caller", async () => {
  await serveInGo("failing");
  const caller = callerOf("failing");
  const fail = (name, code) => caller["Greeter.Fail"]({ name, code });
  await expect(fail("no Zoë", 404)).rejects.toMatchObject({
    code: Status.NOT_FOUND,
    message: "no Zoë",
  });
  await expect(fail("plain", 0)).rejects.toMatchObject({ code: Status.UNKNOWN, message: "plain" });
  await expect(fail("", 0)).rejects.toMatchObject({ code: Status.UNKNOWN });
  await expect(fail(5, 0)).rejects.toThrow("cannot unmarshal");
  await expect(caller["Greeter.Missing"]({})).rejects.toThrow("can't find method");
  const panic = (timeoutMs) => caller["Greeter.Panic"]({}, { timeoutMs });
  await expect(panic(Infinity)).rejects.toThrow("did not complete the call");
  await expect(panic(500)).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
});

test.each([600_000, Infinity])(
  "a handler's context lasts with a timeout of %d ms",
  async (timeoutMs) => {
    const name = `waiting-${timeoutMs}`;
    await serveInGo(name);
    expect(await callerOf(name)["Greeter.Wait"]({}, { timeoutMs })).toEqual({ text: "done" });
  },
);

test("calls avoid an instance that was killed", async () => {
  const [{ child }] = await Promise.all([serveInGo("pair"), serveInGo("pair")]);
  child.kill("SIGKILL");
  await once(child, "exit");
  const caller = callerOf("pair", { registry, selector: "roundRobin" });
  for (const name of ["a", "b"])
    expect(await caller["Greeter.Hello"]({ name })).toEqual({ text: `Hello ${name}` });
});

test("a call by address works with the registry, and fails without it", async () => {
  const { address } = await serveInGo("direct");
  const hello = (caller) => caller["Greeter.Hello"]({ name: "Ann" }, { address });
  expect(await hello(callerOf("direct"))).toEqual({ text: "Hello Ann" });
  const blind = callerOf("direct", { breaker: false });
  // The server's refusal races with the end of the request.
  for (let i = 0; i < 200; i++) await expect(hello(blind)).rejects.toThrow("go-micro");
});

test("TLS works and verifies the certificate", async () => {
  await serveInGo("secure", "tls");
  const hello = (tls) =>
    callerOf("secure", { registry, retries: 0, dial: { tls } })["Greeter.Hello"]({ name: "Ann" });
  expect(await hello({ rejectUnauthorized: false })).toEqual({ text: "Hello Ann" });
  await expect(hello({})).rejects.toThrow("certificate");
});

test("the command line and a gateway call unary endpoints, and a stream is refused", async () => {
  await serveInGo("tools");
  const body = '{"name":"Ann"}';
  const call = (endpoint) =>
    runProgram("bin/portal", [
      "services",
      "call",
      "tools",
      endpoint,
      body,
      `--endpoints=${store.endpoint}`,
    ]);
  expect(await call("Greeter.Hello")).toMatchObject({
    status: 0,
    stdout: expect.stringContaining("Hello Ann"),
  });
  expect(await call("Greeter.Count")).toMatchObject({
    status: 1,
    stderr: expect.stringContaining("only unary JSON"),
  });
  const gateway = new Gateway({ registry });
  await gateway.start();
  onTestFinished(() => gateway.close());
  const headers = { "content-type": "application/json" };
  const reply = await fetch(`http://${gateway.address}/tools/Greeter.Hello`, {
    method: "POST",
    headers,
    body,
  });
  expect(await reply.json()).toEqual({ text: "Hello Ann" });
});

test("a JSON call to go-micro's gRPC server fails", async () => {
  await serveInGo("other", "grpc");
  await expect(callerOf("other")["Greeter.Hello"]({})).rejects.toMatchObject({
    code: Status.UNIMPLEMENTED,
  });
});

test("go-micro's client finds a Portal service, and its call fails", async () => {
  const hello = vi.fn();
  const service = new Service(defineService("node", { hello: {} }), { hello }, { registry });
  await service.start();
  onTestFinished(() => service.stop());
  const { stdout } = await runProgram(binary("go-micro"), [
    "call",
    store.endpoint,
    "node",
    "hello",
  ]);
  expect(stdout).toContain("the path must be /service/endpoint");
  expect(hello).not.toHaveBeenCalled();
});
