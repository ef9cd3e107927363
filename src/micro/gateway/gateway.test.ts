import { afterEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { MemoryAuth } from "../auth/memory-auth.ts";
import { requireAccount } from "../auth/require-account.ts";
import type { Call } from "../call/call.ts";
import { createClient } from "../client/create-client.ts";
import { defineService } from "../contract/contract.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { Service } from "../service/service.ts";
import { HttpTransport } from "../transport/http-transport.ts";
import { Gateway, type GatewayOptions } from "./gateway.ts";

const greeter = defineService("greeter", {
  hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) },
  count: { request: z.int(), response: z.int(), stream: "response" },
});

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

async function setUp(options: Partial<GatewayOptions> = {}) {
  const registry = new MemoryRegistry();
  cleanups.push(() => registry.close());
  const serve = async () => {
    const hello = ({ name }: { name: string }) => ({ text: `Hello ${name}` });
    async function* count(to: number) {
      for (let i = 1; i <= to; i++) yield i;
    }
    const service = new Service(greeter, { hello, count }, { registry, propagateMs: 1 });
    await service.start();
    cleanups.push(() => service.stop());
    return service;
  };
  const service = await serve();
  const gateway = new Gateway({ registry, ...options });
  await gateway.start();
  cleanups.push(() => gateway.close());
  const post = async (path: string, body: string, headers: Record<string, string> = {}) => {
    const reply = await fetch(`http://${gateway.address}${path}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body,
    });
    return { status: reply.status, body: await reply.json() };
  };
  return { registry, service, serve, gateway, post };
}

test("turns a JSON POST into a call and maps errors to HTTP statuses", async () => {
  const { post } = await setUp();
  expect(await post("/greeter/hello", '{"name": "Ann"}')).toEqual({
    status: 200,
    body: { text: "Hello Ann" },
  });
  expect(await post("/greeter/hello", "{}")).toEqual({
    status: 400,
    body: { code: "invalid_argument", message: expect.stringContaining("name") },
  });
  expect((await post("/greeter/bye", "{}")).status).toBe(404);
  expect((await post("/shop/buy", "{}")).status).toBe(404);
});

test("follows services as they register and deregister", async () => {
  const { post, service, serve } = await setUp();
  await service.stop();
  const status = async () => (await post("/greeter/hello", '{"name": "Ann"}')).status;
  await vi.waitFor(async () => expect(await status()).toBe(404), patience);
  await serve();
  await vi.waitFor(async () => expect(await status()).toBe(200), patience);
});

test("proxies streams", async () => {
  const { gateway } = await setUp();
  const { address } = gateway;
  const { count, close } = createClient(greeter, { transports: [new HttpTransport()] });
  cleanups.push(close);
  const numbers: number[] = [];
  for await (const number of count(4, { address })) numbers.push(number);
  expect(numbers).toEqual([1, 2, 3, 4]);
});

test("hides services that are not exposed and applies middleware to the rest", async () => {
  const hidden = await setUp({ expose: (service) => service !== "greeter" });
  expect((await hidden.post("/greeter/hello", '{"name": "Ann"}')).status).toBe(404);
  const { post } = await setUp({
    middleware: [
      (call, next) => {
        if (call.headers.authorization === "Bearer me") return next();
        throw new StatusError(Status.UNAUTHENTICATED, "who are you?");
      },
    ],
  });
  expect((await post("/greeter/hello", '{"name": "Ann"}')).status).toBe(401);
  const headers = { authorization: "Bearer me" };
  expect((await post("/greeter/hello", '{"name": "Ann"}', headers)).status).toBe(200);
});

test("shows all headers to middleware but forwards only valid ones", async () => {
  const seen: Record<string, string>[] = [];
  const { post, registry } = await setUp({
    middleware: [
      (call, next) => {
        seen.push({ ...call.headers });
        call.headers["x-user"] = "ann";
        return next();
      },
    ],
  });
  const arrived: Record<string, string>[] = [];
  const mirror = defineService("mirror", { look: { response: z.int() } });
  const look = (_: undefined, call: Call) => arrived.push(call.headers);
  const service = new Service(mirror, { look }, { registry, propagateMs: 1 });
  await service.start();
  cleanups.push(() => service.stop());
  const long = "x".repeat(9_000);
  const headers = { cookie: "n=é", "x-name": "é", "x-long": long, "x-user": "eve", "x-short": "1" };
  await vi.waitFor(
    async () => expect((await post("/mirror/look", "null", headers)).status).toBe(200),
    patience,
  );
  expect(seen.at(-1)).toMatchObject({ cookie: "n=é", "x-long": long, "x-user": "eve" });
  expect(arrived[0]).toMatchObject({ "x-user": "ann", "x-short": "1" });
  for (const name of ["cookie", "x-name", "x-long"]) expect(arrived[0]).not.toHaveProperty(name);
});

test("enforces access rules with requireAccount", async () => {
  const auth = new MemoryAuth({ key: "a key of at least thirty-two bytes" });
  await auth.setRule({ id: "members", scope: "*", endpoint: "hello" });
  const { id, secret } = await auth.generate("ann");
  const { accessToken } = await auth.token({ id, secret });
  const { post } = await setUp({ middleware: [requireAccount({ auth })] });
  const headers = { authorization: `Bearer ${accessToken}` };
  expect((await post("/greeter/hello", '{"name": "Ann"}')).status).toBe(401);
  expect((await post("/greeter/hello", '{"name": "Ann"}', headers)).status).toBe(200);
  await auth.setRule({ id: "closed", scope: "*", access: "denied", priority: 1 });
  expect((await post("/greeter/hello", '{"name": "Ann"}', headers)).status).toBe(403);
});
