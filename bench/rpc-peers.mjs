// An echo server and client for each of Node's gRPC libraries. rpc.mjs runs them as separate
// processes. All of them use @bufbuild/protobuf for messages. LIBRARY is portal, portal/grpc-js,
// grpc-js or connect-node.
//
//     node bench/rpc-peers.mjs LIBRARY server              prints the port
//     node bench/rpc-peers.mjs LIBRARY unary|stream ADDRESS CONNECTIONS CALLS SECONDS
//     node --expose-gc bench/rpc-peers.mjs LIBRARY memory CONNECTIONS CALLS
//
// The commands and their output match those of test/interop/go/grpc-echo.
import { once } from "node:events";
import http2 from "node:http2";
import { fileURLToPath } from "node:url";
import { GCProfiler } from "node:v8";
import * as protobuf from "@bufbuild/protobuf";
import {
  BytesValueSchema,
  FileDescriptorProtoSchema,
  file_google_protobuf_wrappers,
} from "@bufbuild/protobuf/wkt";

const type = ".google.protobuf.BytesValue";
const method = { inputType: type, outputType: type };
const file = protobuf.create(FileDescriptorProtoSchema, {
  name: "echo.proto",
  package: "bench",
  syntax: "proto3",
  dependency: ["google/protobuf/wrappers.proto"],
  service: [
    {
      name: "Echo",
      method: [
        { name: "Unary", ...method },
        { name: "Stream", ...method, clientStreaming: true, serverStreaming: true },
      ],
    },
  ],
});
const wrappers = file_google_protobuf_wrappers.proto;
const Echo = protobuf
  .createFileRegistry(file, (name) => (name === wrappers.name ? wrappers : undefined))
  .getService("bench.Echo");

const message = { value: new Uint8Array(100) };

/**
 * Adapters for the libraries. Each provides two functions:
 *
 * - `serve(hold)` starts a server and resolves to its port. If `hold` is set, a unary handler
 *   awaits `hold()` before it responds.
 * - `dial(address)` returns a client. Its `unary()` makes one call. Its `stream()` opens a stream
 *   and returns a function that sends one message and waits for the echo.
 */
const libraries = {
  async portal() {
    const { Channel, createClient, GrpcServer, serviceOf } = await import("portal-kv/grpc");
    const service = serviceOf(Echo, protobuf);
    return {
      async serve(hold) {
        const server = new GrpcServer();
        server.addService(service, {
          unary: (request) => (hold ? hold().then(() => request) : request),
          async *stream(requests) {
            for await (const request of requests) yield request;
          },
        });
        return (await server.listen({ port: 0 })).port;
      },
      dial(address) {
        const client = createClient(service, new Channel(address));
        return {
          unary: () => client.unary(message),
          stream() {
            const call = client.stream();
            const replies = call[Symbol.asyncIterator]();
            return async () => {
              await call.write(message);
              return (await replies.next()).value;
            };
          },
        };
      },
    };
  },

  "portal/grpc-js": async () => grpcJsLibrary(await import("portal-kv/grpc-js")),
  "grpc-js": async () => grpcJsLibrary((await import("@grpc/grpc-js")).default),

  async "connect-node"() {
    const { createClient } = await import("@connectrpc/connect");
    const { connectNodeAdapter, createGrpcTransport } = await import("@connectrpc/connect-node");
    return {
      async serve(hold) {
        const routes = (router) =>
          router.service(Echo, {
            unary: (request) => (hold ? hold().then(() => request) : request),
            async *stream(requests) {
              for await (const request of requests) yield request;
            },
          });
        const server = http2.createServer(connectNodeAdapter({ routes })).listen(0, "127.0.0.1");
        await once(server, "listening");
        return server.address().port;
      },
      dial(address) {
        const client = createClient(Echo, createGrpcTransport({ baseUrl: `http://${address}` }));
        return {
          unary: () => client.unary(message),
          stream() {
            const waiting = [];
            let wake = () => {};
            const requests = (async function* () {
              for (;;) {
                while (waiting.length === 0) {
                  await new Promise((resolve) => {
                    wake = resolve;
                  });
                }
                yield waiting.shift();
              }
            })();
            const replies = client.stream(requests)[Symbol.asyncIterator]();
            return async () => {
              waiting.push(message);
              wake();
              return (await replies.next()).value;
            };
          },
        };
      },
    };
  },
};

function grpcJsLibrary(grpc) {
  const write = (value) => Buffer.from(protobuf.toBinary(BytesValueSchema, value));
  const read = (bytes) => protobuf.fromBinary(BytesValueSchema, bytes);
  const define = (name, isStream) => ({
    path: `/bench.Echo/${name}`,
    requestStream: isStream,
    responseStream: isStream,
    requestSerialize: write,
    requestDeserialize: read,
    responseSerialize: write,
    responseDeserialize: read,
  });
  const service = { unary: define("Unary", false), stream: define("Stream", true) };
  return {
    serve(hold) {
      const server = new grpc.Server();
      server.addService(service, {
        unary: (call, reply) =>
          hold ? hold().then(() => reply(null, call.request)) : reply(null, call.request),
        stream(call) {
          call.on("data", (request) => call.write(request));
          call.on("end", () => call.end());
        },
      });
      const credentials = grpc.ServerCredentials.createInsecure();
      return new Promise((resolve, reject) => {
        server.bindAsync("127.0.0.1:0", credentials, (error, port) =>
          error ? reject(error) : resolve(port),
        );
      });
    },
    dial(address) {
      const Client = grpc.makeGenericClientConstructor(service, "Echo");
      // Without this option, all clients of an address share one connection.
      const options = { "grpc.use_local_subchannel_pool": 1 };
      const client = new Client(address, grpc.credentials.createInsecure(), options);
      const init = () => protobuf.create(BytesValueSchema, message);
      return {
        unary: () =>
          new Promise((resolve, reject) => {
            client.unary(init(), (error, reply) => (error ? reject(error) : resolve(reply)));
          }),
        stream() {
          const call = client.stream();
          let received = () => {};
          call.on("data", (reply) => received(reply));
          return () =>
            new Promise((resolve) => {
              received = resolve;
              call.write(init());
            });
        },
      };
    },
  };
}

async function load(library, kind, address, [connections, calls, seconds]) {
  const clients = Array.from({ length: connections }, () => library.dial(address));
  const run = async (forSeconds) => {
    const started = performance.now();
    const cpuBefore = process.cpuUsage();
    const deadline = started + forSeconds * 1000;
    let requests = 0;
    const runCaller = async (client) => {
      const callOnce = kind === "unary" ? client.unary : client.stream();
      while (performance.now() < deadline) {
        const { value } = await callOnce();
        if (value.length !== message.value.length)
          throw new Error("the echoed message has the wrong length");
        requests += 1;
      }
    };
    await Promise.all(
      Array.from({ length: calls }, (_, index) => runCaller(clients[index % connections])),
    );
    const { user, system } = process.cpuUsage(cpuBefore);
    const elapsed = (performance.now() - started) / 1000;
    return { requests, seconds: elapsed, cpuSeconds: (user + system) / 1e6 };
  };
  for (const forSeconds of [Math.ceil(seconds / 2), seconds])
    console.log(JSON.stringify(await run(forSeconds)));
  process.exit();
}

async function measureMemory(library, connections, calls) {
  let hold;
  const port = await library.serve(() => hold());
  const clients = Array.from({ length: connections }, () => library.dial(`127.0.0.1:${port}`));
  /**
   * Makes `count` concurrent calls, and resolves to the memory in use while the server holds all of
   * them.
   */
  const round = async (count) => {
    let release;
    let arrived = 0;
    const released = new Promise((resolve) => {
      release = resolve;
    });
    hold = () => {
      if (++arrived === count) setImmediate(() => release(liveMemory()));
      return released;
    };
    await Promise.all(Array.from({ length: count }, (_, i) => clients[i % connections].unary()));
    return released;
  };
  await round(100);
  const before = liveMemory();
  const profiler = new GCProfiler();
  profiler.start();
  const during = await round(calls);
  liveMemory();
  const used = ({ heapStatistics }) => heapStatistics.usedHeapSize;
  const freed = profiler.stop().statistics.map((one) => used(one.beforeGC) - used(one.afterGC));
  const result = {
    liveBytes: during.heapUsed + during.external - before.heapUsed - before.external,
    residentBytes: during.rss - before.rss,
    garbageBytes: freed.reduce((sum, bytes) => sum + bytes, 0),
  };
  console.log(JSON.stringify(result));
  process.exit();
}

function liveMemory() {
  globalThis.gc();
  return process.memoryUsage();
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [name, kind, address, ...numbers] = process.argv.slice(2);
  const library = await libraries[name]();
  if (kind === "server") console.log(await library.serve());
  else if (kind === "memory") await measureMemory(library, Number(address), Number(numbers[0]));
  else await load(library, kind, address, numbers.map(Number));
}
