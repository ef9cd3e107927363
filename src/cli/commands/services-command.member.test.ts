import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../base/testing/patience.ts";
import { textCodec } from "../../micro/codec/codec.ts";
import { standardCodecs } from "../../micro/codec/codecs.ts";
import { defineService } from "../../micro/contract/contract.ts";
import { PortalRegistry } from "../../micro/registry/portal-registry.ts";
import { Service } from "../../micro/service/service.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const greeter = defineService("greeter", {
  hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) },
  count: { request: z.int(), response: z.int(), stream: "response" },
  sum: { request: z.int(), response: z.int(), stream: "request" },
});

let portal: Portal;
let guarded: Portal;
let registry: PortalRegistry;
let service: Awaited<ReturnType<typeof startGreeter>>;
const startGreeter = async (id: string) => {
  const service = new Service(
    greeter,
    {
      hello: ({ name }, call) => ({ text: `Hello ${name}${call.headers["x-mark"] ?? ""}` }),
      async *count(to) {
        for (let i = 1; i <= to; i++) yield i;
      },
      async sum(numbers) {
        let sum = 0;
        for await (const number of numbers) sum += number;
        return sum;
      },
    },
    { registry, id, propagateMs: 1 },
  );
  await service.start();
  return service;
};

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  registry = new PortalRegistry(portal.client);
  service = await startGreeter("greeter-1");
  guarded = await Portal.start({ memory: true });
  await guarded.client.auth.userAdd("root", { noPassword: true });
  await guarded.client.auth.roleAdd("root");
  await guarded.client.auth.userGrantRole("root", "root");
  await guarded.client.auth.enable();
});
afterAll(async () => {
  await service.stop();
  await registry.close();
  await portal.close();
  await guarded.close();
});

async function run(argv: readonly string[], stdin = "") {
  const { io, out, err } = testIo({ stdin });
  const endpoints = `--endpoints=${portal.endpoints.join(",")}`;
  const exitCode = await runCommandLine(["services", ...argv, endpoints], io);
  return { exitCode, out: out(), err: err() };
}

test("lists services and their instances", async () => {
  const services = await run(["list"]);
  expect(services.out).toMatch(
    /^SERVICE +VERSION +INSTANCES +ENDPOINTS\ngreeter +latest +1 +hello, /,
  );
  expect((await run(["list", "greeter"])).out).toContain(service.address);
  expect(JSON.parse((await run(["list", "-w", "json"])).out).services[0].name).toBe("greeter");
  expect((await run(["list", "shop"])).err).toContain("No instance of shop is registered");
});

test("calls unary and streaming endpoints", async () => {
  expect((await run(["call", "greeter", "hello", '{"name": "Ann"}'])).out).toBe(
    '{"text":"Hello Ann"}\n',
  );
  const marked = ["call", "greeter", "hello", '{"name": "Ann"}', "--header", "x-mark=!"];
  expect((await run([...marked, "--address", service.address])).out).toBe(
    '{"text":"Hello Ann!"}\n',
  );
  expect((await run(["call", "greeter", "count", "3"])).out).toBe("1\n2\n3\n");
  expect((await run(["call", "greeter", "sum", "3", "4"])).out).toBe("7\n");
});

test("reports invalid requests, unknown targets and invalid arguments", async () => {
  const invalid = await run(["call", "greeter", "hello", "{}"]);
  expect(invalid).toMatchObject({ exitCode: 1, err: expect.stringContaining("INVALID_ARGUMENT") });
  expect((await run(["call", "greeter", "bye"])).err).toContain("hello, count, sum".split(", ")[0]);
  expect((await run(["call", "shop", "buy"])).err).toContain("shop");
  expect(await run(["call", "greeter", "hello", "{name"])).toMatchObject({ exitCode: 128 });
  expect(await run(["call", "greeter"])).toMatchObject({ exitCode: 128 });
});

test.each(["call shop buy", "call greeter bye", "stats shop", "logs shop", "trace shop"])(
  "%s lists the available names in a one-line error",
  async (line) => {
    expect(await run(line.split(" "))).toMatchObject({
      exitCode: 1,
      err: expect.stringMatching(/^Error: (Cannot find|The service) .*greeter.*\n$/),
    });
  },
);

test.each(["list", "watch", "call greeter hello", "stats greeter"])(
  "%s reports that the store requires authentication",
  async (line) => {
    const { io, err } = testIo();
    const argv = ["services", ...line.split(" "), `--endpoints=${guarded.endpoints.join(",")}`];
    expect(await runCommandLine(argv, io)).toBe(1);
    expect(err()).toMatch(/^Error: .*\nHint: authentication is enabled.*\n$/);
  },
);

test("the REPL runs each line as a call and continues after an error", async () => {
  const lines = ['greeter hello {"name": "Ann"}', "greeter hello", "list", "exit", "never read"];
  const { out, err } = await run(["repl"], lines.join("\n"));
  expect(out).toContain('{"text":"Hello Ann"}\n');
  expect(out).toContain("SERVICE");
  expect(err).toContain("INVALID_ARGUMENT");
});

test("watch prints instances as they register and deregister", async () => {
  const { io, out } = testIo();
  const argv = ["services", "watch", "greeter", `--endpoints=${portal.endpoints.join(",")}`];
  const watching = runCommandLine(argv, io);
  // Retry, because the watch may start after the first instance has already stopped.
  await vi.waitFor(async () => {
    await (await startGreeter("greeter-2")).stop();
    expect(out()).toContain("create greeter latest greeter-2");
    expect(out()).toContain("delete greeter latest greeter-2");
  }, patience);
  process.emit("SIGTERM");
  await watching;
});

test("a call keeps the digits of large integers, and prints its reply on one line", async () => {
  const codecs = standardCodecs.with({ ...textCodec, contentType: "application/json" });
  const contract = defineService("mirror", { echo: { request: z.string(), response: z.string() } });
  const mirror = new Service(
    contract,
    { echo: (text) => text },
    { registry, codecs, propagateMs: 1 },
  );
  await mirror.start();
  onTestFinished(() => mirror.stop());
  const { out } = await run(["call", "mirror", "echo", '{\r\n  "id":1234567890123456789\n}\n']);
  expect(out).toBe('{"id":1234567890123456789}\n');
});

test.each(["stats", "logs", "trace"])("%s refuses a go-micro service", async (command) => {
  const metadata = { protocol: "mucp", server: "mucp", transport: "http" };
  const nodes = [{ id: "1", address: service.address, metadata }];
  const record = { name: "go", version: "1", metadata: {}, endpoints: [], nodes };
  await registry.register(record);
  onTestFinished(() => registry.deregister(record));
  expect((await run([command, "go"])).err).toContain("go is a go-micro service");
});
