// Tests the results and failure messages of probes against real listeners.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { patienceMs } from "../../../../base/testing/patience.ts";
import { systemNetwork } from "../../../../io/net/network.ts";
import { systemProcesses } from "../../../../io/process/processes.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { HealthService } from "../../../../rpc/grpc/server/health.ts";
import { GrpcServer } from "../../../../rpc/grpc/server/server.ts";
import type { Listener } from "../../../../rpc/http2/listener.ts";
import { createProbes } from "./probes.ts";

const runProbe = createProbes(
  { environment: { PATH: process.env.PATH ?? "/usr/bin:/bin", WORD: "well", PORT: "1" } },
  { clock: systemClock, network: systemNetwork, processes: systemProcesses() },
);
const health = new HealthService();
let web: Server;
let silent: ReturnType<typeof createTcpServer>;
let server: GrpcServer;
let grpc: Listener;
let webPort = 0;
let silentPort = 0;

beforeAll(async () => {
  web = createServer((request, response) => {
    response.statusCode = Number(request.url?.slice(1) || 400);
    response.end("body");
  });
  // Only the probe may close its connection.
  web.keepAliveTimeout = 0;
  silent = createTcpServer((socket) => socket.on("error", () => undefined));
  await new Promise<void>((resolve) => web.listen(0, "127.0.0.1", resolve));
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  webPort = (web.address() as AddressInfo).port;
  silentPort = (silent.address() as AddressInfo).port;
  server = new GrpcServer();
  health.register(server);
  health.setStatus("shop", "NOT_SERVING");
  grpc = await server.listen({ host: "127.0.0.1", port: 0 });
});

afterAll(async () => {
  web.close();
  silent.close();
  await server.shutdown(100);
});

test("an HTTP probe passes for statuses 200 to 399 and closes its connection", async () => {
  const url = `http://127.0.0.1:${webPort}`;
  expect(await runProbe({ http: `${url}/204` }, patienceMs)).toBeUndefined();
  expect(await runProbe({ http: `${url}/302` }, patienceMs)).toBeUndefined();
  expect(await runProbe({ http: `${url}/503` }, patienceMs)).toBe(
    `${url}/503 returned status 503: "body"`,
  );
  expect(await runProbe({ http: `http://127.0.0.1:${silentPort}/` }, 100)).toBe(
    "no response within 100 ms",
  );
  expect(await runProbe({ http: "http://127.0.0.1:1/" }, patienceMs)).toContain("ECONNREFUSED");
  expect(await runProbe({ http: "ftp://127.0.0.1/" }, patienceMs)).toContain(
    "is not an http or https URL",
  );
  await expect
    .poll(() => new Promise((resolve) => web.getConnections((_error, open) => resolve(open))))
    .toBe(0);
});

test("a client error on / names the setting and the flag for another path", async () => {
  const problem = await runProbe({ http: `http://127.0.0.1:${webPort}/` }, patienceMs);
  expect(problem).toContain("`check` in portal.yaml, or with --check PATH");
});

test("an HTTP probe sends its headers and demands its status", async () => {
  const http = `http://127.0.0.1:${webPort}/302`;
  const sent = new Promise((resolve) => web.once("request", ({ headers }) => resolve(headers)));
  const headers = { host: "shop.test", "X-Forwarded-Proto": "https" };
  expect(await runProbe({ http, headers, status: 200 }, patienceMs)).toContain(
    "302 instead of 200",
  );
  expect(await sent).toMatchObject({ host: "shop.test", "x-forwarded-proto": "https" });
  expect(await runProbe({ http, status: 302 }, patienceMs)).toBeUndefined();
});

test("a TCP probe passes if the port accepts a connection", async () => {
  expect(await runProbe({ tcp: `127.0.0.1:${silentPort}` }, patienceMs)).toBeUndefined();
  expect(await runProbe({ tcp: "127.0.0.1:1" }, patienceMs)).toMatch(/ECONNREFUSED.*on \$PORT/);
  expect(await runProbe({ tcp: "nowhere" }, patienceMs)).toBe('"nowhere" is not host:port');
});

test.runIf(process.platform === "linux")(
  "a refused probe says where the program listens",
  async () => {
    const sleeper = spawn("sleep", ["60"], { stdio: "ignore" });
    onTestFinished(() => void sleeper.kill());
    await once(sleeper, "spawn");
    const probeOf = (pid = 0) => {
      const now = vi.spyOn(systemClock, "now").mockReturnValueOnce(-10_000);
      const probe = createProbes(
        { environment: { PORT: "1" } },
        { clock: systemClock, network: systemNetwork, processes: systemProcesses() },
        { pids: async () => [pid], redact: (text) => text },
      );
      now.mockRestore();
      return probe({ http: "/" }, patienceMs);
    };
    expect(await probeOf(sleeper.pid)).toBe(
      "the program is running but has not opened any TCP port, and nothing listens on $PORT at 127.0.0.1:1",
    );
    expect(await probeOf(process.pid)).toMatch(
      RegExp(`^the program listens on .*127.0.0.1:${webPort}`),
    );
  },
);

test("a failed HTTP probe does not wait for a body that never ends", async () => {
  const hanging = createServer((_, response) => response.writeHead(500).write("no database at pa"));
  onTestFinished(() => void hanging.close());
  await once(hanging.listen(0, "127.0.0.1"), "listening");
  const http = `http://127.0.0.1:${(hanging.address() as AddressInfo).port}/`;
  expect(await runProbe({ http }, patienceMs)).toBe(
    `${http} returned status 500: "no database at"`,
  );
});

test("a gRPC probe passes if the server or service is serving", async () => {
  const address = `127.0.0.1:${grpc.port}`;
  expect(await runProbe({ grpc: address, service: "" }, patienceMs)).toBeUndefined();
  expect(await runProbe({ grpc: address, service: "shop" }, patienceMs)).toBe(
    `${address} returned NOT_SERVING`,
  );
  expect(await runProbe({ grpc: address, service: "none" }, patienceMs)).toContain(
    "unknown service",
  );
  expect(await runProbe({ grpc: "127.0.0.1:1", service: "" }, patienceMs)).toContain(
    "ECONNREFUSED",
  );
});

test("a command probe runs in the instance's environment and passes on exit code 0", async () => {
  const say = (text: string) => ({ command: ["sh", "-c", text] });
  expect(await runProbe(say('test "$WORD" = well'), patienceMs)).toBeUndefined();
  expect(await runProbe(say("echo no disk >&2; exit 2"), patienceMs)).toBe(
    "exited with 2: no disk",
  );
  expect(await runProbe(say("sleep 60"), 100)).toBe("timed out after 100 ms");
  expect(await runProbe({ command: ["no-such-program"] }, patienceMs)).toContain("no program");
});

test("a half-closed connection distinguishes a live server from a frozen one", async () => {
  expect(
    await runProbe({ tcp: `127.0.0.1:${webPort}`, awaitsClose: true }, patienceMs),
  ).toBeUndefined();
  const frozen = createTcpServer({ allowHalfOpen: true }, (socket) => socket.unref());
  onTestFinished(() => void frozen.close());
  await once(frozen.listen(0, "127.0.0.1"), "listening");
  const tcp = `127.0.0.1:${(frozen.address() as AddressInfo).port}`;
  expect(await runProbe({ tcp, awaitsClose: true }, 100)).toBe("no response within 100 ms");
});
