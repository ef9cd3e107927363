// Tests the HTTP transport with third-party HTTP clients.

import http2 from "node:http2";
import { connect } from "node:net";
import { create, createFileRegistry, type DescService } from "@bufbuild/protobuf";
import {
  FileDescriptorProtoSchema,
  file_google_protobuf_wrappers,
  StringValueSchema,
} from "@bufbuild/protobuf/wkt";
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-node";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { EchoService, errorOf, headOf } from "../../../test/contracts/echo-service.ts";
import { isShort } from "../../../test/support/length.ts";
import { patience } from "../../base/testing/patience.ts";
import { applicationHeaders } from "./http/http-head.ts";
import { HttpTransport } from "./http-transport.ts";
import { TcpTransport } from "./tcp-transport.ts";
import type { TransportListener } from "./transport.ts";

let service: EchoService;
let listener: TransportListener;

beforeEach(async () => {
  service = new EchoService();
  listener = await new HttpTransport().listen("127.0.0.1:0", service, { messageBytesMax: 1_000 });
});

afterEach(() => listener.close());

const json = { "content-type": "application/json; charset=utf-8" };

function post(
  path: string,
  body: string | Uint8Array<ArrayBuffer>,
  headers = {},
): Promise<Response> {
  const url = `http://${listener.address}${path}`;
  return fetch(url, { method: "POST", body, headers: { ...json, ...headers } });
}

test("serves a JSON POST as a call and passes headers both ways", async () => {
  const reply = await post("/test.Echo/echo", '{"name":"Ann"}', { "x-id": "5" });
  expect(reply.status).toBe(200);
  expect(reply.headers.get("content-type")).toBe("application/json");
  expect(reply.headers.get("x-seen")).toBe("5");
  expect(await reply.json()).toEqual({ name: "Ann" });
  expect(service.heads[0]).toMatchObject({
    contentType: "application/json",
    headers: { "x-id": "5" },
    timeoutMs: Infinity,
  });
});

test("joins cookie headers that HTTP/2 has split", async () => {
  const client = http2.connect(`http://${listener.address}`);
  const cookie = ["a=1", "b=2"];
  const request = client.request({
    ":method": "POST",
    ":path": "/test.Echo/echo",
    ...json,
    cookie,
  });
  request.resume().end("{}");
  await new Promise((resolve) => request.on("close", resolve));
  client.destroy();
  const whole = { cookie: "a=1; b=2" };
  expect(service.heads[0]?.headers).toMatchObject(whole);
  expect(applicationHeaders(["cookie", "a=1", "cookie", "b=2"])).toEqual(whole);
});

test("suggests the right transport when the server uses another one", async () => {
  const other = await new TcpTransport().listen("127.0.0.1:0", service);
  const connection = new HttpTransport().dial(other.address);
  const head = { service: "test.Echo", endpoint: "echo", contentType: "application/json" };
  const call = connection.call({ ...head, headers: {}, timeoutMs: 15_000 }, Buffer.from("{}"));
  await expect(call).rejects.toThrow(/does not speak HTTP\/2.*transports: \[new TcpTransport/);
  await connection.close();
  await other.close();
});

test("returns errors as JSON with a matching HTTP status", async () => {
  const failures: readonly [path: string, body: string, status: number, code: string][] = [
    ["/test.Echo/fail", "5", 404, "not_found"],
    ["/test.Echo/fail", "16", 401, "unauthenticated"],
    ["/test.Echo/crash", "", 500, "internal"],
    ["/test.Echo/nothing", "", 404, "unimplemented"],
    ["/test.Echo/chat", "", 415, "unimplemented"],
    ["/", "", 404, "unimplemented"],
  ];
  for (const [path, body, status, code] of failures) {
    const reply = await post(path, body);
    expect([reply.status, await reply.json()]).toMatchObject([status, { code }]);
  }
  expect((await post("/test.Echo/echo", "x".repeat(1_001))).status).toBe(413);
  expect((await post("/test.Echo/echo", "", { "connect-timeout-ms": "soon" })).status).toBe(400);
  const late = await post("/test.Echo/hang", "", { "connect-timeout-ms": "50" });
  expect([late.status, await late.json()]).toMatchObject([504, { code: "deadline_exceeded" }]);
  const get = await fetch(`http://${listener.address}/test.Echo/echo`);
  expect([get.status, get.headers.get("allow")]).toEqual([405, "POST"]);
});

test("serves a stream over HTTP/1.1 once the request is complete", async () => {
  const message = (text: string) => [0, 0, 0, 0, text.length, ...Buffer.from(text)];
  const body = Uint8Array.from([...message("one"), ...message("two")]);
  const reply = await post("/test.Echo/chat", body, { "content-type": "application/connect+json" });
  expect(reply.headers.get("content-type")).toBe("application/connect+json");
  const end = [2, 0, 0, 0, 2, ...Buffer.from("{}")];
  expect([...new Uint8Array(await reply.arrayBuffer())]).toEqual([...body, ...end]);
});

test("aborts the call when an HTTP/1.1 client disconnects", async () => {
  const [host, port] = listener.address.split(":");
  const socket = connect(Number(port), host);
  socket.write(
    "POST /test.Echo/hang HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 0\r\n\r\n",
  );
  await vi.waitFor(() => expect(service.heads).toHaveLength(1), patience);
  socket.destroy();
  await vi.waitFor(() => expect(service.aborts).toHaveLength(1), patience);
});

/** Returns the descriptor of a test service whose messages are strings. */
function describeService(): DescService {
  const text = ".google.protobuf.StringValue";
  const types = { inputType: text, outputType: text };
  const file = create(FileDescriptorProtoSchema, {
    name: "echo.proto",
    syntax: "proto3",
    package: "test",
    dependency: ["google/protobuf/wrappers.proto"],
    service: [
      {
        name: "Echo",
        method: [
          { name: "echo", ...types },
          { name: "crash", ...types },
          { name: "chat", ...types, clientStreaming: true, serverStreaming: true },
          { name: "deny", ...types, clientStreaming: true, serverStreaming: true },
        ],
      },
    ],
  });
  const registry = createFileRegistry(file, () => file_google_protobuf_wrappers);
  return registry.getService("test.Echo") as DescService;
}

interface TextClient {
  echo(message: { value: string }): Promise<{ value: string }>;
  crash(message: { value: string }): Promise<unknown>;
  chat(messages: AsyncIterable<unknown>): AsyncIterable<{ value: string }>;
  deny(messages: AsyncIterable<unknown>): AsyncIterable<{ value: string }>;
}

test.each([true, false])("serves a Connect client (binary: %s)", async (useBinaryFormat) => {
  const transport = createConnectTransport({
    baseUrl: `http://${listener.address}`,
    httpVersion: "2",
    useBinaryFormat,
  });
  const client = createClient(describeService(), transport) as unknown as TextClient;
  expect((await client.echo({ value: "hello" })).value).toBe("hello");
  if (useBinaryFormat) expect(service.heads[0]?.contentType).toBe("application/proto");
  async function* messages() {
    for (const value of ["one", "two"]) yield create(StringValueSchema, { value });
  }
  const texts: string[] = [];
  for await (const { value } of client.chat(messages())) texts.push(value);
  expect(texts).toEqual(["one", "two"]);
  const denied = await errorOf(client.deny(messages())[Symbol.asyncIterator]().next());
  expect(denied).toBeInstanceOf(ConnectError);
  expect(denied).toMatchObject({ code: Code.FailedPrecondition, rawMessage: "not now" });
  const crashed = await errorOf(client.crash({ value: "" }));
  expect(crashed).toMatchObject({ code: Code.Internal, rawMessage: "internal error" });
});

test.skipIf(isShort)(
  "queues large requests, so that together they can exceed the server's memory budget",
  async () => {
    const roomy = await new HttpTransport().listen("127.0.0.1:0", service);
    const connection = new HttpTransport().dial(roomy.address);
    const body = Buffer.alloc(4_000_000);
    const calls = Array.from(
      { length: 70 },
      async () => (await connection.call(headOf("echo"), body)).body.length,
    );
    expect(new Set(await Promise.all(calls))).toEqual(new Set([body.length]));
    await connection.close();
    await roomy.close();
  },
);
