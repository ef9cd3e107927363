import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../base/testing/patience.ts";
import { createClient } from "../../micro/client/create-client.ts";
import { defineService } from "../../micro/contract/contract.ts";
import { Debug } from "../../micro/debug/debug.ts";
import { PortalRegistry } from "../../micro/registry/portal-registry.ts";
import { Service } from "../../micro/service/service.ts";
import { TcpTransport } from "../../micro/transport/tcp-transport.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const greeter = defineService("greeter", {
  hello: { request: z.string(), response: z.string() },
});
const silent = defineService("silent", {});

let portal: Portal;
let registry: PortalRegistry;
const debugs = [new Debug(), new Debug()];
const services: { stop(): Promise<void> }[] = [];

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  registry = new PortalRegistry(portal.client);
  const hello = (name: string) => `Hello ${name}`;
  const options = { registry, propagateMs: 1 };
  for (const [at, debug] of debugs.entries()) {
    const own = { id: `greeter-${at}`, debug, ...(at === 1 && { transport: new TcpTransport() }) };
    const service = new Service(greeter, { hello }, { ...options, ...own });
    await service.start();
    services.push(service);
  }
  const other = new Service(silent, {}, { ...options, id: "silent-0" });
  await other.start();
  services.push(other);
  const client = createClient(greeter, { registry, selector: "roundRobin" });
  for (let i = 0; i < 4; i++) await client.hello("Ann");
  await client.close();
});
afterAll(async () => {
  for (const service of services) await service.stop();
  await registry?.close();
  await portal?.close();
});

async function run(...argv: string[]) {
  const { io, out, err } = testIo();
  const endpoints = `--endpoints=${portal.endpoints.join(",")}`;
  const exitCode = await runCommandLine(["services", ...argv, endpoints], io);
  return { exitCode, out: out(), err: err() };
}

test("stats reports every instance, regardless of its transport", async () => {
  const { out } = await run("stats", "greeter");
  expect(out).toMatch(/^INSTANCE +UP +MEMORY.*\ngreeter-0 .* 2 +0 +0\ngreeter-1 .* 2 +0 +0\n$/);
  const { instances } = JSON.parse((await run("stats", "greeter", "-w", "json")).out);
  expect(instances).toMatchObject([
    { id: "greeter-0", requests: 2 },
    { id: "greeter-1", requests: 2 },
  ]);
});

test("trace lists the recent calls of all instances", async () => {
  const { out } = await run("trace", "greeter");
  expect(out.match(/greeter\/hello +\S+ +OK/g)).toHaveLength(4);
  const { calls } = JSON.parse((await run("trace", "greeter", "--calls=1", "-w=json")).out);
  expect(calls.map(({ instance }: { instance: string }) => instance).sort()).toEqual([
    "greeter-0",
    "greeter-1",
  ]);
});

test("logs prints each instance's lines in turn, and follows new lines with -f", async () => {
  const { out } = await run("logs", "greeter", "--lines", "1", "--since", "1h");
  expect(out).toMatch(/^greeter-0 \| .*\tserving\t.*\ngreeter-1 \| .*\tserving\t.*\n$/);
  const followed = testIo();
  const argv = ["services", "logs", "greeter", "-f", `--endpoints=${portal.endpoints.join(",")}`];
  const following = runCommandLine(argv, followed.io);
  await vi.waitFor(() => expect(followed.out().match(/serving/g)).toHaveLength(2), patience);
  debugs[1]?.log.info("news");
  await vi.waitFor(() => expect(followed.out()).toMatch(/greeter-1 \| .*\tnews/), patience);
  process.emit("SIGTERM");
  expect(await following).toBe(0);
});

test("reports a service without debug support, an unknown service and invalid flags", async () => {
  expect(await run("stats", "silent")).toMatchObject({
    exitCode: 1,
    err: expect.stringContaining("debug: new Debug()"),
  });
  expect((await run("logs", "shop")).err).toContain("greeter");
  expect((await run("logs", "greeter", "--since", "soon")).exitCode).toBe(128);
  expect((await run("trace", "greeter", "--calls", "many")).exitCode).toBe(128);
  expect((await run("stats")).exitCode).not.toBe(0);
});
