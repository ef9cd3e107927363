// Covers the faults of a server. test/interop/go-micro.release.test.mjs tests go-micro itself.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { Status } from "../../../base/status.ts";
import { Connections } from "../connections.ts";
import { HttpTransport } from "../http-transport.ts";

const metadata = { protocol: "mucp", server: "mucp", transport: "http" };
const head = {
  service: "greeter",
  endpoint: "Greeter.Hello",
  contentType: "application/json",
  headers: { "micro-topic": "orders", "x-tenant": "blue" },
  timeoutMs: 600_000,
};
const body = Buffer.from("{}");

async function start(handler?: RequestListener) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const pool = new Connections([new HttpTransport()], {
    messageBytesMax: 1_000,
    connectTimeoutMs: 600_000,
  });
  return { server, connection: pool.to({ id: "1", address, metadata }).connection };
}

test("names the endpoint in headers that a caller cannot redirect", async () => {
  const { connection } = await start((request, reply) =>
    reply.end(JSON.stringify(request.headers)),
  );
  const sent: unknown = JSON.parse(String((await connection.call(head, body)).body));
  expect(sent).toMatchObject({ "micro-endpoint": "Greeter.Hello", "x-tenant": "blue" });
  expect(sent).not.toHaveProperty("micro-topic");
});

test.each<[string, number, RequestListener]>([
  [
    "an error",
    Status.NOT_FOUND,
    (_, reply) => reply.setHeader("micro-error", '{"code":404}').end(),
  ],
  ["an empty reply", Status.UNKNOWN, (_, reply) => reply.end()],
  ["a long reply", Status.RESOURCE_EXHAUSTED, (_, reply) => reply.end("1".repeat(1_001))],
  ["a lost connection", Status.UNAVAILABLE, (_, reply) => reply.destroy()],
])("reports %s as a failure that may have run", async (_, code, handler) => {
  const { connection } = await start(handler);
  await expect(connection.call(head, body)).rejects.toMatchObject({ code, notExecuted: false });
});

test.each(["signal", "close"])("releases the socket of a hanging call on %s", async (way) => {
  const { server, connection } = await start();
  const controller = new AbortController();
  const failure = connection.call(head, body, controller).catch((error: unknown) => error);
  const [, reply] = await once(server, "request");
  if (way === "signal") controller.abort();
  else await connection.close();
  await once(reply, "close");
  expect(await failure).toMatchObject({ code: Status.CANCELLED });
});

test("refuses streams and protobuf", async () => {
  const { connection } = await start();
  expect(() => connection.open(head)).toThrow("only unary JSON");
  const binary = { ...head, contentType: "application/protobuf" };
  await expect(connection.call(binary, body)).rejects.toThrow("only unary JSON");
});
