// Tests interoperability between the gRPC transport and grpc-js.

import {
  Client,
  credentials,
  Metadata,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServiceError,
  type sendUnaryData,
  type UntypedHandleCall,
} from "@grpc/grpc-js";
import { afterEach, expect, test } from "vitest";
import {
  allOf,
  bytesOf,
  EchoService,
  errorOf,
  headOf,
  textOf,
} from "../../../test/contracts/echo-service.ts";
import { Status } from "../../base/status.ts";
import { patienceMs } from "../../base/testing/patience.ts";
import { GrpcTransport } from "./grpc-transport.ts";

const transport = new GrpcTransport();
const closers: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

const asIs = (bytes: Buffer): Buffer => bytes;

test("serves a grpc-js client: messages, metadata, errors and streams", async () => {
  const service = new EchoService();
  const listener = await transport.listen("127.0.0.1:0", service);
  const client = new Client(listener.address, credentials.createInsecure());
  closers.push(
    () => listener.close(),
    () => client.close(),
  );
  const call = (endpoint: string, body: string, metadata = new Metadata()) =>
    new Promise<{ body: Buffer; seen: string }>((resolve, reject) => {
      let seen = "";
      const path = `/test.Echo/${endpoint}`;
      const options = { deadline: Date.now() + patienceMs };
      client
        .makeUnaryRequest(
          path,
          asIs,
          asIs,
          Buffer.from(body),
          metadata,
          options,
          (error: ServiceError | null, reply?: Buffer) =>
            error === null ? resolve({ body: reply as Buffer, seen }) : reject(error),
        )
        .on("metadata", (headers: Metadata) => {
          seen = String(headers.get("x-seen")[0]);
        });
    });
  const metadata = new Metadata();
  metadata.set("x-id", "5");
  metadata.set("trace-bin", Buffer.from([0xff]));
  expect(await call("echo", "hello", metadata)).toEqual({ body: Buffer.from("hello"), seen: "5" });
  expect(service.heads[0]).toMatchObject({
    contentType: "application/protobuf",
    headers: { "x-id": "5", "trace-bin": "/w==" },
  });
  expect(service.heads[0]?.timeoutMs).toBeLessThanOrEqual(patienceMs);
  expect(await errorOf(call("fail", "5"))).toMatchObject({ code: 5, details: "as asked: 100 % ü" });
  expect(await errorOf(call("nothing", ""))).toMatchObject({ code: Status.UNIMPLEMENTED });

  const stream = client.makeBidiStreamRequest("/test.Echo/chat", asIs, asIs);
  stream.write(Buffer.from("one"));
  stream.write(Buffer.from("two"));
  stream.end();
  const texts: string[] = [];
  for await (const message of stream) texts.push(String(message));
  expect(texts).toEqual(["one", "two"]);
});

test("calls a grpc-js server: messages, metadata, errors and streams", async () => {
  const server = new Server();
  const method = (name: string, isStream: boolean) => ({
    path: `/test.Echo/${name}`,
    requestStream: isStream,
    responseStream: isStream,
    requestSerialize: asIs,
    requestDeserialize: asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  });
  const handlers: Record<string, UntypedHandleCall> = {
    echo: (call: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>) => {
      const headers = new Metadata();
      headers.set("x-seen", call.metadata.get("x-id")[0] ?? "");
      call.sendMetadata(headers);
      done(null, call.request);
    },
    fail: (_call: unknown, done: sendUnaryData<Buffer>) => done({ code: 9, details: "as asked" }),
    chat: (call: ServerDuplexStream<Buffer, Buffer>) => {
      call.on("data", (message: Buffer) => call.write(message));
      call.on("end", () => call.end());
    },
  };
  server.addService(
    { echo: method("echo", false), fail: method("fail", false), chat: method("chat", true) },
    handlers,
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  const connection = transport.dial(`127.0.0.1:${port}`);
  closers.push(
    () => server.forceShutdown(),
    () => connection.close(),
  );
  const head = headOf("echo", { contentType: "application/protobuf", headers: { "x-id": "5" } });
  const reply = await connection.call(head, bytesOf("hello"));
  expect(textOf(reply.body)).toBe("hello");
  expect(reply.headers).toMatchObject({ "x-seen": "5" });
  const error = await errorOf(connection.call(headOf("fail"), bytesOf("")));
  expect(error).toMatchObject({ code: Status.FAILED_PRECONDITION, message: "as asked" });
  const stream = connection.open(headOf("chat"));
  await stream.send(bytesOf("one"));
  await stream.send(bytesOf("two"));
  stream.end();
  expect(await allOf(stream)).toEqual(["one", "two"]);
});
