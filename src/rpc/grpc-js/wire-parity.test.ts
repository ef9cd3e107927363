// Compares how the layer and the real grpc-js treat a peer that sends unusual or broken HTTP/2
// streams. To check another behaviour, add a row.

import { once } from "node:events";
import http2, { type ServerHttp2Stream } from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { gzipSync } from "node:zlib";
import { describe, it, onTestFinished } from "vitest";
import { compare } from "./testing/compare.ts";
import { dial, encode, service, start } from "./testing/libraries.ts";

const grpcHeaders = { ":status": 200, "content-type": "application/grpc" };

function framed(bytes: Buffer, flag = 0): Buffer {
  const prefix = Buffer.from([flag, 0, 0, 0, 0]);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

function respond(headers: object, body: Buffer | string, trailers?: object) {
  return (stream: ServerHttp2Stream) => {
    stream.respond({ ...grpcHeaders, ...headers }, { waitForTrailers: trailers !== undefined });
    stream.on("wantTrailers", () => stream.sendTrailers({ ...trailers }));
    stream.end(body);
  };
}

type RawHandler = (stream: ServerHttp2Stream, socket: Socket, headers: object) => void;

/** Starts a plain HTTP/2 server, which handles each request once it has arrived completely. */
async function startRaw(handle: RawHandler): Promise<string> {
  const sockets: Socket[] = [];
  const server = http2.createServer().on("connection", (socket) => sockets.push(socket));
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    stream.on("error", () => {}).resume();
    stream.on("end", () => handle(stream, sockets.at(-1) as Socket, headers));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const one = framed(encode(1));
const ok = { "grpc-status": 0, "grpc-message": "OK" };
const only =
  (headers: object): RawHandler =>
  (stream) =>
    stream.respond({ ...grpcHeaders, ...headers }, { endStream: true });

describe("a client whose server or proxy", () => {
  it.each<[string, RawHandler]>([
    ...[0, 1, 2, 8, 11, 12].map((code): [string, RawHandler] => [
      `resets the stream with code ${code}`,
      (stream) => stream.close(code),
    ]),
    ...[1, 2, 11].map((code): [string, RawHandler] => [
      `sends GOAWAY with code ${code}`,
      (stream) => stream.session?.goaway(code, stream.id),
    ]),
    ...[200, 400, 401, 404, 500, 503].map((code): [string, RawHandler] => [
      `sends only HTTP status ${code}`,
      only({ ":status": code, via: "proxy" }),
    ]),
    ["closes the connection", (_, socket) => socket.end()],
    ["sends no trailers", respond({}, one)],
    ["sends trailers without a status", respond({}, one, { a: "b" })],
    [
      "sends an error page",
      respond({ ":status": 502, "content-type": "text/html" }, "<html>Bad Gateway"),
    ],
    ["sends a short error page", respond({ ":status": 403 }, "no")],
    ["sends a web page", respond({ "content-type": "text/html" }, "<html>Welcome")],
    ["sends a status with an HTTP error", only({ ":status": 503, "grpc-status": 7 })],
    ["sends a status after an HTTP error", respond({ ":status": 500 }, one, ok)],
    ["uses another codec", respond({ "content-type": "application/grpc+json" }, one, ok)],
    ["sends no message", only(ok)],
    ["sends a nonstandard code", only({ "grpc-status": 404, "grpc-message": "caf%C3%A9" })],
    [
      "sends a text of grpc-go",
      only({ "grpc-status": 4, "grpc-message": "context deadline exceeded" }),
    ],
    ["sends a message that is too large", respond({}, framed(Buffer.alloc(2_000)), ok)],
    [
      "sends a message that inflates too much",
      respond({ "grpc-encoding": "gzip" }, framed(gzipSync(Buffer.alloc(2_000)), 1), ok),
    ],
    [
      "sends a corrupt compressed message",
      respond({ "grpc-encoding": "gzip" }, framed(encode("plain"), 1), ok),
    ],
    [
      "sends odd metadata",
      respond(
        {
          many: ["a", "b"],
          "set-cookie": ["a", "b"],
          "x-bin": "AQ,Ag==",
          "a!b": "c",
          latin: "é",
          "grpc-accept-encoding": "gzip",
        },
        one,
        { ...ok, "grpc-status-details-bin": "AQI" },
      ),
    ],
  ])("%s", (_, handle) =>
    compare(async (grpc) => {
      const client = dial(grpc, await startRaw(handle), {
        "grpc.max_receive_message_length": 1_000,
      });
      const seen: unknown[] = [];
      const call = client.one(1, (error: unknown, response: unknown) =>
        seen.push(error ?? response),
      );
      call.on("metadata", (metadata) => seen.push(metadata));
      return [...(await once(call, "status")), ...seen];
    }),
  );
});

describe("a server that receives", () => {
  it.each<[string, object, Buffer]>([
    ["an unknown method", { ":path": "/test.Json/None" }, one],
    ["an unknown service", { ":path": "/None/One" }, one],
    ["another codec", { "content-type": "application/grpc+json" }, one],
    ["an invalid timeout", { "grpc-timeout": "soon" }, one],
    ["an unknown encoding", { "grpc-encoding": "br" }, framed(encode(1), 1)],
    ["a corrupt compressed request", { "grpc-encoding": "gzip" }, framed(encode("plain"), 1)],
    ["a request that is too large", {}, framed(Buffer.alloc(2_000))],
    ["a request that cannot be parsed", {}, framed(Buffer.from("{"))],
    ["no request", {}, Buffer.alloc(0)],
    ["two requests", {}, Buffer.concat([one, one])],
    [
      "odd metadata",
      { "accept-encoding": "gzip", many: ["a", "b"], cookie: ["a", "b"], latin: "é" },
      one,
    ],
  ])("%s", (_, headers, body) =>
    compare(async (grpc) => {
      const { address } = await start(
        grpc,
        { one: (call, callback) => callback({ code: 9, details: JSON.stringify(call.metadata) }) },
        { "grpc.max_receive_message_length": 1_000 },
      );
      const session = http2.connect(`http://${address}`).on("error", () => {});
      onTestFinished(() => session.destroy());
      const request = session.request({
        ":method": "POST",
        ":path": service.one.path,
        "content-type": "application/grpc",
        ...headers,
      });
      const [response] = await once(request.on("error", () => {}).end(body), "response");
      return [response["grpc-status"], decodeURI(response["grpc-message"])];
    }),
  );
});
