// Checks which listeners the workers of node:cluster share, and which belong to one process.

import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";

// A worker asks the primary for every socket that it shares, so the program counts those requests.
const worker = `
  import cluster from "node:cluster";
  import { once } from "node:events";
  import net from "node:net";
  import { Portal } from "portal-kv";
  import { listenFrames } from "portal-kv/frames";
  import { GroupCache } from "portal-kv/groupcache";
  import { GrpcServer } from "portal-kv/grpc";
  import { Server, ServerCredentials } from "portal-kv/grpc-js";
  import * as micro from "portal-kv/micro";

  let requests = 0;
  const send = process.send.bind(process);
  process.send = (message, ...rest) => {
    if (message.act === "queryServer") requests++;
    return send(message, ...rest);
  };
  async function freePort() {
    const probe = net.createServer().listen({ host: "127.0.0.1", port: 0, exclusive: true });
    await once(probe, "listening");
    const { port } = probe.address();
    await once(probe.close(), "close");
    return port;
  }
  const url = (port) => "http://127.0.0.1:" + port;
  const bind = (address) => new Promise((resolve, reject) =>
    new Server().bindAsync(address, ServerCredentials.createInsecure(), (error) => error ? reject(error) : resolve()));
  const transports = ["GrpcTransport", "HttpTransport", "TcpTransport"];
  const listeners = {
    member: async (port) => Portal.start({ memory: true, listen: "127.0.0.1:" + port, flags: {
      "listen-peer-urls": url(port && await freePort()),
      "listen-metrics-urls": url(port && await freePort()),
      "listen-native-urls": port ? "unix://" + process.env.SOCKET : "tcp://127.0.0.1:0",
    } }),
    cache: (port) => GroupCache.start({ listen: "127.0.0.1:" + port }),
    broker: (port) => new micro.HttpBroker({ listen: "127.0.0.1:" + port }, { registry: new micro.MemoryRegistry() })
      .subscribe("topic", () => {}),
    mdns: async (port) => new micro.MdnsRegistry({ interface: "127.0.0.1", port: port || await freePort(), answerMs: 1 })
      .listServices(),
    grpc: (port) => new GrpcServer().listen({ port: String(port) }),
    "grpc, exclusive": (port) => new GrpcServer().listen({ port, exclusive: true }),
    "grpc, not exclusive": (port) => new GrpcServer().listen({ port, exclusive: false }),
    "grpc-js": (port) => bind("ipv4:127.0.0.1:" + port + ",127.0.0.2:" + port),
    frames: (port) => listenFrames({ port }, () => {}),
    ...Object.fromEntries(transports.flatMap((name) => [
      [name, (port) => new micro[name]().listen("127.0.0.1:" + port, {})],
      [name + ", exclusive", (port) => new micro[name]().listen("127.0.0.1:" + port, {}, { exclusive: true })],
    ])),
  };
  const shared = { free: [], fixed: [] };
  for (const [name, listen] of Object.entries(listeners)) {
    for (const kind of ["free", "fixed"]) {
      requests = 0;
      await listen(kind === "free" ? 0 : await freePort());
      if (requests > 0) shared[kind].push(name);
    }
  }
  process.stdout.write(JSON.stringify({ isWorker: cluster.isWorker, ...shared }), () => process.exit());
`;
const primary = `
  const cluster = require("node:cluster");
  cluster.setupPrimary({ exec: "unused", execArgv: ["--input-type=module", "--eval", process.argv[1]] });
  cluster.fork().on("exit", (code) => process.exit(code));
`;

test("workers share only the fixed ports of servers whose address does not identify a process", async () => {
  const folder = await mkdtemp(join(tmpdir(), "cluster-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const env = { SOCKET: join(folder, "native") };
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", primary, worker], { env });
  expect(JSON.parse(stdout)).toEqual({
    isWorker: true,
    free: ["grpc, not exclusive"],
    fixed: [
      "grpc",
      "grpc, not exclusive",
      "grpc-js",
      "frames",
      "GrpcTransport",
      "HttpTransport",
      "TcpTransport",
    ],
  });
});

test("the primary is notified of exclusive listeners, and a worker that it disconnects exits", async () => {
  const listening = `
    import { Portal } from "portal-kv";
    import { GroupCache } from "portal-kv/groupcache";
    import { GrpcServer } from "portal-kv/grpc";
    await Portal.start({ memory: true });
    await GroupCache.start({ listen: "127.0.0.1:0" });
    const ports = [];
    for (let i = 0; i < 12; i++) ports.push((await new GrpcServer().listen({ port: 0 })).port);
    process.send(ports);
  `;
  const disconnecting = `
    const cluster = require("node:cluster");
    cluster.setupPrimary({ exec: "unused", execArgv: ["--input-type=module", "--eval", process.argv[1]] });
    const heard = [];
    cluster.fork()
      .on("listening", (address) => heard.push(address))
      .on("message", (ports) => {
        console.log(JSON.stringify({ heard, ports }));
        cluster.disconnect();
      })
      .on("exit", (code) => process.exit(code));
  `;
  const run = promisify(execFile)(process.execPath, ["-e", disconnecting, listening], { env: {} });
  onTestFinished(() => void run.child.kill());
  const { stdout, stderr } = await run;
  const { heard, ports } = JSON.parse(stdout) as { heard: unknown[]; ports: number[] };
  expect(heard.slice(-12)).toEqual(
    ports.map((port) => ({ addressType: 4, address: "127.0.0.1", port })),
  );
  expect(stderr).not.toContain("Warning");
});
