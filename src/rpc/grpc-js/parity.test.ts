// Runs the same small programs on the layer and on the real grpc-js, and compares what they observe.
// To check another behaviour, add a row.

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Untyped } from "./definitions.ts";
import type * as layer from "./exports.ts";
import { compare } from "./testing/compare.ts";
import {
  callUnary,
  decode,
  dial,
  echo,
  eventsOf,
  type Handlers,
  type Library,
  libraries,
  metadataOf,
  service,
  start,
} from "./testing/libraries.ts";

describe("a client that sends", () => {
  it.each<[string, Record<string, Untyped>]>([
    [
      "reserved names",
      { te: "x", "content-type": "text/plain", "grpc-encoding": "br", ":path": "/other" },
    ],
    ["a host header", { host: "tenant.example" }],
    ["values that are not strings", { count: 3, list: ["a", "b"], missing: undefined }],
    ["an invalid grpc-timeout", { "grpc-timeout": "soon" }],
  ])("%s", (_, entries) =>
    compare(async (grpc) => {
      const { client } = await start(grpc, {
        one: (call, callback) => callback(null, { ...call.metadata.toJSON(), "user-agent": null }),
      });
      const result = await callUnary(client, 1, metadataOf(grpc, entries));
      return result.message ?? result;
    }),
  );

  it.each(["50m", "50ms", "50000u"])("the grpc-timeout %s", (timeout) =>
    compare(async (grpc) => {
      const { client } = await start(grpc, { one() {} });
      return (await callUnary(client, 1, metadataOf(grpc, { "grpc-timeout": timeout }))).message;
    }),
  );
});

it("calls, clients and servers can be logged as JSON", async () => {
  const [, grpc] = libraries[0] as (typeof libraries)[number];
  const seen: unknown[] = [];
  const log = (call: Untyped) => {
    seen.push(JSON.parse(JSON.stringify(call)));
    call.emit("error", { code: grpc.status.ABORTED });
  };
  const intercept: layer.ServerInterceptor = (_, call) => {
    JSON.stringify(call);
    return new grpc.ServerInterceptingCall(call);
  };
  for (const interceptors of [[], [intercept]]) {
    const { client, server } = await start(
      grpc,
      { one: log, up: log, down: log, both: log },
      { interceptors },
    );
    for (const begin of [
      () => client.one(1, () => {}),
      () => client.up(() => {}),
      () => client.down(1),
      () => client.both(),
    ]) {
      const call = begin().on("error", () => {});
      JSON.stringify(call);
      const status = await new Promise((resolve) => call.on("status", resolve));
      expect(status).toMatchObject({ code: grpc.status.ABORTED });
      JSON.stringify([call, status, client, client.getChannel(), server]);
    }
  }
  expect(seen[0]).toMatchObject({ path: "/test.Json/One", request: 1, metadata: {} });
});

describe("a client with the target", () => {
  it.each([
    "ipv4:///A,A",
    "ipv4://ignored/A",
    "dns:A",
    "dns:///A",
    "dns://127.0.0.1/A",
    "ipv4:A:x,[",
    "dns:host:port",
  ])("%s", (form) =>
    compare(async (grpc) => {
      const { address } = await start(grpc, {
        one: (call, callback) => callback(null, call.getHost()),
      });
      const client = dial(grpc, form.replaceAll("A", address));
      const result = await callUnary(client, 1);
      return [client.getChannel().getTarget(), result.code ?? result];
    }),
  );
});

const denied = { code: 7, details: "denied" };
const trailersOf = (grpc: Library) => metadataOf(grpc, { reason: "test" });

describe("a handler that", () => {
  it.each<[string, keyof Handlers, (call: Untyped, callback: Untyped, grpc: Library) => unknown]>([
    ["emits an error on a unary call", "one", (call) => call.emit("error", denied)],
    [
      "writes and ends a unary call",
      "one",
      (call, _, grpc) => call.write(5) && call.end(trailersOf(grpc)),
    ],
    [
      "ends a unary call after its callback",
      "one",
      (call, callback) => [callback(null, 5), call.end()],
    ],
    ["returns an error with code OK", "one", (_, callback) => callback({ code: 0, details: "OK" })],
    ["returns an unserializable response", "one", (_, callback) => callback(null, 1n)],
    [
      "returns a response that is too large",
      "one",
      (_, callback) => callback(null, "x".repeat(200)),
    ],
    [
      "emits an error on an upload",
      "up",
      (call) => call.once("data", () => call.emit("error", denied)),
    ],
    [
      "emits an error on an upload that it observes",
      "up",
      (call) => call.on("error", () => {}).emit("error", denied),
    ],
    [
      "ends an upload after its callback",
      "up",
      (call, callback) => call.resume().on("end", () => [callback(null, 5), call.end()]),
    ],
    [
      "leaves its loop over an upload",
      "up",
      async (call, callback) => {
        for await (const request of call) if (request === 1) break;
        setImmediate(callback, denied);
      },
    ],
    [
      "responds after its pipeline has failed",
      "up",
      (call, callback) => {
        const sink = new Writable({
          objectMode: true,
          write: (_, __, done) => done(new Error("full")),
        });
        return pipeline(call, sink).catch(() => setImmediate(callback, denied));
      },
    ],
    [
      "pipes a source into a download",
      "down",
      (call) => pipeline(Readable.from([1, 2]), call).catch(() => {}),
    ],
    [
      "ends a download with trailers after an error",
      "down",
      (call, _, grpc) => [call.write(1), call.emit("error", denied), call.end(trailersOf(grpc))],
    ],
    [
      "has trailers both in an error and in end()",
      "down",
      (call, _, grpc) => [
        call.write(1),
        call.emit("error", { ...denied, metadata: metadataOf(grpc, { reason: "error" }) }),
        call.end(trailersOf(grpc)),
      ],
    ],
    ["writes after the end", "down", (call) => [call.end(), call.write(1)]],
    [
      "sends metadata twice",
      "down",
      (call, _, grpc) => [
        call.sendMetadata(trailersOf(grpc)),
        call.sendMetadata(new grpc.Metadata()),
        call.end(),
      ],
    ],
    [
      "sends a user-agent trailer",
      "down",
      (call, _, grpc) => call.end(metadataOf(grpc, { "user-agent": "server" })),
    ],
    ["pipes a stream into itself", "both", (call) => pipeline(call, call).catch(() => {})],
  ])("%s", (_, kind, handle) =>
    compare(async (grpc) => {
      const handlers = {
        [kind]: (call: unknown, callback: unknown) => void handle(call, callback, grpc),
      };
      const { client } = await start(grpc, handlers, { "grpc.max_send_message_length": 100 });
      const { requestStream, responseStream } = service[kind];
      const seen: unknown[] = [];
      const callback = (error: Error | null, response: unknown) =>
        seen.push(error?.message ?? response);
      const call = client[kind](
        ...(requestStream ? [] : [1]),
        ...(responseStream ? [] : [callback]),
      );
      if (requestStream) call.end(1);
      const status = new Promise<layer.StatusObject>((resolve) => call.on("status", resolve));
      if (responseStream) seen.push(await eventsOf(call));
      const { code, details, metadata } = await status;
      return [seen, code, details, metadata.get("reason"), metadata.get("user-agent")];
    }),
  );
});

/** Returns the message of the exception that `action` throws. */
function thrownBy(action: () => unknown): string {
  try {
    action();
    return "nothing";
  } catch (error) {
    return (error as Error).message;
  }
}

describe("a program that", () => {
  it.each<[string, (grpc: Library) => unknown]>([
    [
      "calls a closed port",
      async (grpc) => {
        const probe = createServer().listen(0, "127.0.0.1");
        await once(probe, "listening");
        // The local end of an open connection is a port that no other test can listen on meanwhile.
        const held = connect((probe.address() as AddressInfo).port, "127.0.0.1");
        await once(held, "connect");
        onTestFinished(() => void [held.destroy(), probe.close()]);
        const configs = [
          {},
          { "grpc.service_config": '{"loadBalancingConfig":[{"round_robin":{}}]}' },
        ];
        return Promise.all(
          configs.map((config) => callUnary(dial(grpc, `127.0.0.1:${held.localPort}`, config), 1)),
        );
      },
    ],
    [
      "closes a client that is still connecting",
      async (grpc) => {
        const client = dial(grpc, (await start(grpc, echo)).address);
        const result = callUnary(client, 1);
        client.close();
        return result;
      },
    ],
    [
      "sends a request that is too large",
      async (grpc) =>
        callUnary(
          dial(grpc, (await start(grpc, echo)).address, { "grpc.max_send_message_length": 3 }),
          "long",
        ),
    ],
    [
      "sends two authorizations",
      async (grpc) => {
        const metadata = metadataOf(grpc, { authorization: "a" });
        const credentials = grpc.credentials.createFromMetadataGenerator((_, done) =>
          done(null, metadata),
        );
        return callUnary((await start(grpc, echo)).client, 1, metadata, { credentials });
      },
    ],
    [
      "has credentials that fail with a server's code",
      async (grpc) => {
        const error = Object.assign(new Error("no key"), { code: 5 });
        const credentials = grpc.credentials.createFromMetadataGenerator((_, done) => done(error));
        return callUnary((await start(grpc, echo)).client, 1, { credentials });
      },
    ],
    [
      "has a resolver that fails",
      (grpc) => {
        grpc.experimental.registerResolver(
          "failing",
          class {
            static getDefaultAuthority = () => "failing";
            updateResolution: () => void;
            constructor(_: unknown, listener: layer.experimental.ResolverListener) {
              const error = grpc.experimental.statusOrFromError({ code: 7, details: "no access" });
              this.updateResolution = () => process.nextTick(listener, error, {}, null, "");
            }
            destroy() {}
          },
        );
        return callUnary(dial(grpc, "failing:name"), 1);
      },
    ],
    [
      "builds on a built-in resolver",
      (grpc) =>
        new Promise((resolve) => {
          const listener = (found: unknown) => Boolean(setImmediate(resolve, found));
          grpc.experimental
            .createResolver({ scheme: "ipv6", path: "::1,[::2]:80" }, listener, {})
            .updateResolution();
        }),
    ],
    [
      "raises the limit on attempts",
      async (grpc) => {
        let attempts = 0;
        const { address } = await start(grpc, {
          one: (_, callback) => callback({ code: 14, details: `${++attempts}` }),
        });
        const retryPolicy = {
          maxAttempts: 7,
          initialBackoff: "0.001s",
          maxBackoff: "0.001s",
          backoffMultiplier: 1,
          retryableStatusCodes: [14],
        };
        const config = JSON.stringify({ methodConfig: [{ name: [{}], retryPolicy }] });
        return (
          await callUnary(
            dial(grpc, address, {
              "grpc.service_config": config,
              "grpc-node.retry_max_attempts_limit": 8,
            }),
            1,
          )
        ).details;
      },
    ],
    [
      "pipes rows into a refused upload",
      async (grpc) => {
        const { client } = await start(grpc, {
          up: (call, callback) => call.once("data", () => callback(denied)),
        });
        const call = client.up(() => {});
        async function* rows() {
          yield 0;
          await once(call, "status");
          for (let row = 1; row < 1_500; row++) yield row;
        }
        return pipeline(rows, call).then(() => "resolved");
      },
    ],
    [
      "passes invalid arguments",
      (grpc) => {
        const bytes = Buffer.alloc(1);
        const { createSsl, createInsecure } = grpc.credentials as Untyped;
        const server = new grpc.Server() as Untyped;
        onTestFinished(() => server.forceShutdown());
        return [
          () => createSsl("text"),
          () => createSsl(null, bytes),
          () => createSsl(null, null, bytes),
          () => grpc.ServerCredentials.createSsl("text" as Untyped, []),
          () => grpc.ServerCredentials.createSsl(null, [null as Untyped]),
          () => grpc.ServerCredentials.createSsl(null, [{ private_key: bytes } as Untyped]),
          () => new grpc.Client("", createInsecure()),
          () =>
            new grpc.Client("a", createInsecure(), {
              interceptors: [decode as Untyped],
              interceptor_providers: [decode as Untyped],
            }),
          () => metadataOf(grpc, { "a b": "" }),
          () => metadataOf(grpc, { a: "\n" }),
          () => metadataOf(grpc, { a: bytes }),
          () => metadataOf(grpc, { "a-bin": "" }),
          () => server.bind(),
          () => server.bindAsync("a", null),
          () => server.unbind("a:0"),
          () => server.drain("a:0"),
          () => new grpc.experimental.FileWatcherCertificateProvider({ refreshIntervalMs: 1 }),
        ].map(thrownBy);
      },
    ],
    [
      "uses the helper functions",
      ({ experimental, ...grpc }) => [
        ["a", "a:1", "a:b", "[::1]", "[::1]:2", "[a]", "::1", "[::1", ":1"].map(
          experimental.splitHostPort,
        ),
        ["1s", "0.25s", "1", "-1s"].map(experimental.parseDuration),
        experimental.endpointToString({ addresses: [{ host: "::1", port: 1 }, { path: "/a" }] }),
        metadataOf(grpc as Library, {
          a: "b",
          ":path": "c",
          "d-bin": Buffer.from("e"),
        }).toHttp2Headers(),
      ],
    ],
  ])("%s", (_, program) => compare(program));
});

describe("a server that stops a call in flight", () => {
  it.each(libraries)("cancels it for a client of %s", async (_, other) => {
    await compare(async (grpc) => {
      const results = [];
      for (const stop of ["drain", "forceShutdown"] as const) {
        const { server, address } = await start(grpc, echo);
        const call = dial(other, address).both();
        call.write(1);
        await once(call, "data");
        server[stop](address, 1);
        results.push((await once(call, "error"))[0].message);
      }
      return results;
    });
  });
});
