// Tests the default check through a whole instance, with a scripted server on a fake network.
import { expect, test } from "vitest";
import type { Connection } from "../../../../io/net/network.ts";
import type { WorkerSpecInput } from "../../../shared/model/worker-spec.ts";
import { InstanceWorld } from "../testing/instance-world.ts";

const site = { site: { domains: ["shop.example"] } };

class Server {
  state: "live" | "ignores-fin" | "frozen" | "backlog-full" | "closed" = "live";
  status = () => 200;
  requests = 0;

  async connect(): Promise<Connection> {
    if (this.state === "closed") throw new Error("connection refused");
    if (this.state === "backlog-full") await new Promise(() => {});
    const connection = { destroy() {} } as Connection;
    connection.end = () => {
      if (this.state === "live") queueMicrotask(() => connection.handler.onEnd());
    };
    connection.write = () => {
      this.requests++;
      const response = Buffer.from(`HTTP/1.1 ${this.status()} Status\r\n\r\n`);
      if (this.state !== "frozen") queueMicrotask(() => connection.handler.onData(response));
      return true;
    };
    return connection;
  }
}

async function start(spec: Partial<WorkerSpecInput> = site) {
  const world = new InstanceWorld();
  const server = new Server();
  world.network = {
    listen: async ({ port = 0 }) => ({
      address: "",
      port,
      setSecureContext() {},
      async close() {},
    }),
    connect: () =>
      world.processes.living[0] ? server.connect() : Promise.reject(new Error("no process")),
  };
  const started = await world.create(spec);
  started.instance.start();
  const pass = (seconds: number) => world.advance(seconds * 1_000, 250);
  return { world, server, pass, ...started };
}

test("sends five requests to admit a site, and none afterwards", async () => {
  const { server, pass, instance } = await start();
  await pass(10);
  server.status = () => 500;
  await pass(120);
  expect(instance.facts.ready).toBe(true);
  expect(instance.facts.suspicion).toBeUndefined();
  expect(server.requests).toBe(5);
});

test.each([
  ["always", () => 500],
  ["intermittently", (requests: number) => (requests % 2 ? 500 : 200)],
])("does not confirm a home page that %s fails, or reach a rate limit", async (_, status) => {
  const { server, pass, history } = await start();
  server.status = () => status(server.requests);
  await pass(900);
  expect(history.filter((facts) => facts.ready && !facts.isUnconfirmed)).toEqual([]);
  expect(server.requests).toBeGreaterThan(25);
  expect(server.requests).toBeLessThan(75);
});

test("confirms a site whose rate limit the check itself has reached", async () => {
  const { server, pass, instance } = await start();
  server.status = () => (server.requests > 2 ? 429 : 200);
  await pass(10);
  expect(instance.facts).toMatchObject({ ready: true, isUnconfirmed: undefined });
});

test.each([429, 500])(
  "a proven generation serves although its home page gives %i",
  async (status) => {
    const { world, server, pass, instance, leave } = await start();
    server.status = () => status;
    await pass(10);
    expect(instance.facts.ready).toBe(false);
    world.isProven = true;
    await pass(6);
    expect(instance.facts.ready).toBe(true);
    server.requests = 0;
    world.processes.living[0]?.end({ exitCode: 1 });
    await pass(3);
    expect(instance.facts).toMatchObject({ ready: true, restarts: 1 });
    leave();
    const next = await world.create(site);
    expect(await world.during(next.instance.adopt())).toBe(true);
    await pass(60);
    expect(next.history.filter(({ ready }) => !ready)).toEqual([]);
    expect(server.requests).toBe(0);
  },
);

test.each([
  ["frozen", site],
  ["backlog-full", site],
  ["backlog-full", { expose: { port: 80 } }],
] as const)("a %s instance is suspect but stays ready: %j", async (state, spec) => {
  const { server, pass, instance } = await start(spec);
  await pass(10);
  const { readySince } = instance.facts;
  server.state = state;
  await pass(22);
  expect(instance.facts.suspicion).toMatch(/^is frozen or overloaded: no response/);
  await pass(120);
  server.state = "live";
  await pass(20);
  expect(instance.facts).toMatchObject({ ready: true, readySince, suspicion: undefined });
});

test("any response clears a server that ignores empty connections", async () => {
  const { server, pass, history } = await start();
  await pass(10);
  server.state = "ignores-fin";
  server.status = () => 500;
  await pass(900);
  expect(history.filter(({ suspicion }) => suspicion)).toEqual([]);
  expect(server.requests).toBeGreaterThan(25);
  expect(server.requests).toBeLessThan(75);
});

test("an instance is withdrawn while its port is closed", async () => {
  const { server, pass, instance } = await start();
  await pass(10);
  server.state = "closed";
  await pass(16);
  expect(instance.facts).toMatchObject({ ready: false, message: "not ready: connection refused" });
  server.state = "live";
  await pass(3);
  expect(instance.facts.ready).toBe(true);
  expect(instance.facts.suspicion).toBeUndefined();
});

test("a written check still withdraws a proven instance", async () => {
  const checks = { ready: { probe: { http: "/" } } };
  const { world, server, pass, instance } = await start({ ...site, checks });
  world.isProven = true;
  await pass(10);
  server.status = () => 429;
  await pass(20);
  expect(instance.facts).toMatchObject({ phase: "running", ready: false });
});
