import net from "node:net";
import { afterEach, expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { EndpointPicker } from "./endpoint-picker.ts";
import { TcpGateway } from "./tcp-gateway.ts";

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

/** Starts an echo server that closes a connection when its client does. */
async function startEcho(port = 0): Promise<{ port: number; close(): Promise<void> }> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    socket.pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  const close = () => {
    for (const socket of sockets) socket.destroy();
    return new Promise<void>((resolve) => {
      server.close(() => resolve());
    });
  };
  closing.push(close);
  return { port: (server.address() as net.AddressInfo).port, close };
}

async function startGateway(ports: readonly number[], retryDelayMs = 50): Promise<TcpGateway> {
  const endpoints = ports.map((port) => ({ host: "127.0.0.1", port, priority: 0, weight: 0 }));
  const gateway = await TcpGateway.open(
    { listen: { host: "127.0.0.1", port: 0 }, endpoints, retryDelayMs, maxConnections: 100 },
    { network: systemNetwork, clock: systemClock, log: silentLogger, random: () => 0.5 },
  );
  closing.push(() => gateway.close());
  return gateway;
}

/** Sends bytes and returns the echo, or undefined if the connection closes early. */
function exchange(port: number, sent: Buffer): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    const socket = net.connect({ port, host: "127.0.0.1", allowHalfOpen: true });
    socket.on("data", (chunk) => chunks.push(chunk));
    socket.on("end", () => {
      const back = Buffer.concat(chunks);
      resolve(back.length === sent.length ? back : undefined);
      socket.destroy();
    });
    socket.on("error", () => resolve(undefined));
    socket.on("close", () => resolve(undefined));
    socket.end(sent);
  });
}

test("forwards megabytes unchanged in both directions on concurrent connections", async () => {
  const [a, b] = [await startEcho(), await startEcho()];
  const gateway = await startGateway([a.port, b.port]);
  const sent = [1, 2, 3, 4].map((n) => Buffer.alloc(3_000_000, `${n}abc`));
  const back = await Promise.all(sent.map((bytes) => exchange(gateway.port, bytes)));
  expect(back.map((bytes, i) => bytes?.equals(sent[i] as Buffer))).toEqual([
    true,
    true,
    true,
    true,
  ]);
});

test("skips an unreachable endpoint and uses it again when it recovers", async () => {
  const [a, b] = [await startEcho(), await startEcho()];
  const gateway = await startGateway([a.port, b.port]);
  await a.close();
  const hello = Buffer.from("hello");
  for (let i = 0; i < 4; i++) expect(await exchange(gateway.port, hello)).toEqual(hello);
  await b.close();
  expect(await exchange(gateway.port, hello)).toBeUndefined();
  await startEcho(a.port);
  await expect.poll(() => exchange(gateway.port, hello)).toEqual(hello);
});

test("picks by weight among the reachable endpoints with the lowest priority", () => {
  const endpoint = (port: number, priority: number, weight: number) => ({
    host: "h",
    port,
    priority,
    weight,
  });
  const [first, second, backup] = [endpoint(1, 0, 10), endpoint(2, 0, 30), endpoint(3, 5, 0)];
  let chance = 0;
  const picker = new EndpointPicker([backup, first, second], () => chance);
  const picks = [0, 0.24, 0.26, 0.99].map((value) => {
    chance = value;
    return picker.pick()?.port;
  });
  expect(picks).toEqual([1, 1, 2, 2]);
  picker.markDown(first);
  picker.markDown(second);
  expect(picker.pick()).toBe(backup);
  picker.markDown(backup);
  expect(picker.pick()).toBeUndefined();
});
