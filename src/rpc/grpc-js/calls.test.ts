import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import { isShort } from "../../../test/support/length.ts";
import * as layer from "./exports.ts";
import {
  callUnary,
  decode,
  dial,
  echo,
  encode,
  eventsOf,
  libraries,
  metadataOf,
  service,
  start,
} from "./testing/libraries.ts";

describe.each(libraries)("%s", (_, grpc) => {
  it("supports several metadata values per key", () => {
    const metadata = metadataOf(grpc, { Name: "a", "raw-bin": Buffer.from([1]) });
    const copy = metadata.clone();
    metadata.add("NAME", "b");
    copy.merge(metadata);
    copy.remove("Raw-Bin");
    expect(copy.toJSON()).toEqual({ name: ["a", "a", "b"] });
    expect(metadata.getMap()).toEqual({ name: "a", "raw-bin": Buffer.from([1]) });
    expect(grpc.Metadata.fromHttp2Headers(metadata.toHttp2Headers() as never)).toEqual(metadata);
    expect(copy).not.toEqual(metadata);
    expect(() => metadata.set("a b", "")).toThrow("illegal characters");
    expect(() => metadata.set("a", "\n")).toThrow("illegal characters");
    expect(() => metadata.set("a-bin", "")).toThrow("must have Buffer values");
  });

  it.each(libraries)(
    "delivers metadata, response and status from a server of %s",
    async (_, other) => {
      const { address } = await start(other, {
        one(call, callback) {
          call.sendMetadata(call.metadata);
          callback(
            null,
            [call.getPath(), call.getHost(), String(call.getDeadline())],
            metadataOf(other, { last: "z" }),
          );
        },
      });
      const sent = metadataOf(grpc, {
        many: "a",
        "raw-bin": Buffer.from([255]),
        count: 5 as never,
      });
      sent.add("many", "b");
      const events: unknown[] = [];
      const call = dial(grpc, address).one(1, sent, { host: "other" }, (...args: unknown[]) =>
        events.push(args),
      );
      call.on("metadata", (metadata) => events.push(metadata.toJSON()));
      const [status] = await once(call, "status");
      expect(events).toMatchObject([
        { many: ["a, b"], "raw-bin": [Buffer.from([255])], count: ["5"] },
        [null, ["/test.Json/One", "other", "Infinity"]],
      ]);
      expect([status.code, status.metadata.get("last"), call.getPeer()]).toEqual([
        0,
        ["z"],
        address,
      ]);
    },
  );

  it.each<[object, string]>([
    [{ code: 5, details: "gone: é%", message: "unseen" }, "5 NOT_FOUND: gone: é%"],
    [{ code: 3, message: "wrong" }, "3 INVALID_ARGUMENT: wrong"],
    [{ code: "ENOENT", message: "plain", details: "unseen" }, "2 UNKNOWN: plain"],
    [{ code: 7 }, "7 PERMISSION_DENIED: Unknown Error"],
    [{ code: 0 }, "12 UNIMPLEMENTED: No message received"],
    [{ code: 404, details: "own" }, "404 undefined: own"],
  ])("reports the handler error %o to the client", async (given, message) => {
    const metadata = metadataOf(grpc, { why: "so" });
    const { client } = await start(grpc, {
      one: (call, callback) => callback({ ...call.request, metadata }),
    });
    const error = await callUnary(client, given);
    expect(error).toBeInstanceOf(Error);
    expect([error.message, error.metadata.get("why")]).toEqual([message, ["so"]]);
  });

  it("fails a call on a serialization error, a parse error or a missing handler", async () => {
    const { client } = await start(grpc, {
      one: (call, callback) => callback(null, call.request === "unfit" ? 1n : 1),
      down: (call) => Readable.from([1, 2]).pipe(call),
    });
    const failure = (path: string, write: typeof encode, read: typeof decode) =>
      new Promise((resolve) =>
        client.makeUnaryRequest(path, write, read, 1, (error) => resolve(error?.message)),
      );
    expect((await callUnary(client, 1n)).message).toMatch(
      "13 INTERNAL: Request message serialization failure",
    );
    expect((await callUnary(client, "unfit")).message).toMatch(
      "13 INTERNAL: Error serializing response",
    );
    expect(await failure(service.one.path, () => Buffer.from("{"), decode)).toMatch(
      "13 INTERNAL: Error deserializing request",
    );
    expect(await failure(service.one.path, encode, () => JSON.parse("{"))).toMatch(
      "13 INTERNAL: Response message parsing error",
    );
    // In grpc-js, such a call never ends.
    if (grpc === layer)
      expect(await failure(service.down.path, encode, decode)).toBe(
        "12 UNIMPLEMENTED: Too many responses received",
      );
    expect(await eventsOf(client.both())).toEqual([
      "12 UNIMPLEMENTED: The server does not implement the method both",
      "status 12",
    ]);
    expect(() => client.one(1)).toThrow("Incorrect arguments passed");
  });

  it("ends a stream with trailers, or with an error after its messages", async () => {
    const { client } = await start(grpc, {
      down(call) {
        call.write("a");
        if (call.request === "end") call.end(metadataOf(grpc, { last: "z" }));
        else call.emit("error", { code: 10, details: "enough" });
      },
    });
    const call = client.down("end");
    const [events, [status]] = await Promise.all([eventsOf(call), once(call, "status")]);
    expect([events, status.details, status.metadata.get("last")]).toEqual([
      ["metadata", "a", "status 0"],
      "OK",
      ["z"],
    ]);
    expect(await eventsOf(client.down("more"))).toEqual([
      "metadata",
      "a",
      "10 ABORTED: enough",
      "status 10",
    ]);
    await expect(client.down("more").toArray()).rejects.toMatchObject({ code: 10 });
  });

  it("accepts a request stream, including an empty one", async () => {
    const { client } = await start(grpc, {
      up: async (call, callback) => callback(null, await call.toArray()),
    });
    for (const sent of [[], [0, "", 2]]) {
      const answer = new Promise((resolve) =>
        Readable.from(sent).pipe(client.up((_: unknown, all: unknown) => resolve(all))),
      );
      expect(await answer).toEqual(sent);
    }
  });

  it("runs promise jobs between the events of a call", async () => {
    const { client } = await start(grpc, {
      async both(call) {
        call.resume();
        await Promise.resolve();
        call.on("data", async (request) => call.write(await request)).on("end", () => call.end());
      },
    });
    const call = client.both();
    call.write(1);
    call.end(2);
    const seen = [];
    for (const name of ["metadata", "data", "data", "status"])
      seen.push(...(await once(call, name)));
    expect(seen).toMatchObject([{}, 1, 2, { code: 0 }]);
  });

  it("ends the request stream when the client cancels, but not after an oversized request", async () => {
    const events: string[] = [];
    const both = (call: layer.ServerDuplexStream<unknown, unknown>) => {
      for (const name of ["end", "close"]) call.on(name, () => events.push(name));
      call.on("data", (request) => call.write(request));
    };
    const { client } = await start(grpc, { both }, { "grpc.max_receive_message_length": 9 });
    for (const [request, expected] of [
      ["short", ["end", "close"]],
      ["far too long", ["close"]],
    ]) {
      events.length = 0;
      const call = client.both().on("error", () => {});
      call.on("data", () => call.cancel()).write(request);
      await expect.poll(() => events).toEqual(expected);
    }
  });

  it("serves a single-segment path, and reports an error emitted after end()", async () => {
    const { server, client } = await start(grpc, {});
    const handler = (call: layer.ServerWritableStream<unknown, unknown>) => {
      call.write(1);
      call.end();
      call.emit("error", { code: 5 });
    };
    server.register("/late", handler, encode, decode, "serverStream");
    expect(await eventsOf(client.makeServerStreamRequest("/late", encode, decode, 1))).toContain(
      "status 5",
    );
  });

  it("applies backpressure to a writer without losing messages", async () => {
    const { client } = await start(grpc, echo);
    const call = client.both();
    const filler = "x".repeat(20_000);
    let written = 0;
    Readable.from({
      *[Symbol.iterator]() {
        while (written < 600) yield [written++, filler];
      },
    }).pipe(call);
    await once(call, "metadata");
    for (let before = -1; before < written; await callUnary(client, 1)) before = written;
    expect(written).toBeLessThan(400);
    expect(await call.map(([count]) => count).toArray()).toEqual([...Array(600).keys()]);
  });

  it("propagates the deadline and cancellation to child calls", async () => {
    const held: layer.ServerUnaryCall<unknown, unknown>[] = [];
    const back = await start(grpc, { one: (call) => held.push(call) });
    const { client } = await start(grpc, {
      down: (parent) => back.client.one(1, { parent }, () => {}),
    });
    const deadline = Date.now() + 3_600_000;
    const call = client.down(1, { deadline: new Date(deadline) });
    await expect.poll(() => held.length).toBe(1);
    expect(Math.abs(Number(held[0]?.getDeadline()) - deadline)).toBeLessThan(600_000);
    call.cancel();
    expect(await eventsOf(call)).toEqual(["1 CANCELLED: Cancelled on client", "status 1"]);
    await expect.poll(() => held[0]?.cancelled).toBe(true);
    for (const leftMs of [-1, 30]) {
      expect((await callUnary(back.client, 1, { deadline: Date.now() + leftMs })).message).toMatch(
        "4 DEADLINE_EXCEEDED: Deadline exceeded",
      );
    }
  });

  it("notifies a handler's stream when its call completes or is cancelled", async () => {
    const events: string[] = [];
    const { client } = await start(grpc, {
      down(call) {
        for (const name of ["finish", "cancelled", "close"]) call.on(name, () => events.push(name));
        call.write(1);
        if (call.request === "end") call.end();
      },
    });
    await eventsOf(client.down("end"));
    await expect.poll(() => events.toSorted()).toEqual(["cancelled", "close", "finish"]);
    expect(events.splice(0)[0]).toBe("finish");
    const call = client.down("more");
    await eventsOf(call.on("data", () => call.cancel()));
    await expect.poll(() => events).toEqual(["cancelled", "close"]);
  });
});

describe("behaviour specific to the layer", () => {
  it("exports every name and enum value of grpc-js", () => {
    const [, original] = libraries[1] as (typeof libraries)[number];
    expect(
      Object.keys(original).filter(
        (name) => !(name in layer) && !/^(default|__esModule|module)/.test(name),
      ),
    ).toEqual([]);
    for (const name of [
      "status",
      "connectivityState",
      "propagate",
      "logVerbosity",
      "compressionAlgorithms",
    ] as const) {
      expect({ ...layer }[name]).toEqual(original[name]);
    }
  });

  it("fails the call of a faulty handler, logs the error, and keeps serving", async () => {
    const logged: unknown[] = [];
    layer.setLogger({ error: (_, error) => logged.push(error.name) });
    onTestFinished(() => layer.setLogger(console));
    const { client } = await start(layer, {
      one({ request }, callback) {
        if (request === "throws") throw new RangeError("secret");
        if (request === "rejects") return Promise.reject(new URIError("secret"));
        return setImmediate(
          callback,
          null,
          1,
          request === "plain trailers" ? ({} as never) : undefined,
        );
      },
      both: (call) =>
        call.on("data", (how) =>
          how === "throws" ? JSON.parse("{") : Promise.reject(new EvalError(how)),
        ),
      down: (call) => call.destroy(Object.assign(new Error("broken"), { code: 15 })),
    });
    for (const how of ["throws", "rejects", "plain trailers"])
      expect((await callUnary(client, how)).message).toBe("2 UNKNOWN: Unknown error");
    for (const how of ["throws", "rejects"])
      expect(await eventsOf(client.both().end(how))).toContain("status 2");
    expect(await eventsOf(client.down(1))).toContain("15 DATA_LOSS: broken");
    expect(logged).toEqual(["RangeError", "URIError", "TypeError", "SyntaxError", "EvalError"]);
    expect(await callUnary(client, "right")).toBe(1);
  });

  it("lets a handler respond after leaving its loop, and a client write after the call ends", async () => {
    const { client } = await start(layer, {
      async both(call) {
        for await (const request of call) if (request === "stop") break;
        call.end("bye");
      },
    });
    const call = client.both();
    call.write("stop");
    expect(await eventsOf(call)).toEqual(["metadata", "bye", "status 0"]);
    expect(await new Promise((resolve) => call.write("late", resolve))).toBeFalsy();
  });

  it("releases an endless source that is piped into a refused upload", async () => {
    const { client } = await start(layer, {
      up: (_, callback) => callback({ code: 7, details: "no" }),
    });
    const source = new Readable({ objectMode: true, read: () => source.push("x".repeat(1_000)) });
    await expect(
      pipeline(
        source,
        client.up(() => {}),
      ),
    ).rejects.toThrow("7 PERMISSION_DENIED: no");
    expect(source.destroyed).toBe(true);
    // A message that cannot be serialized ends the call too, and must not block the pipeline.
    await pipeline(
      [1n, 2],
      client.up(() => {}),
    );
  });

  it("reports a passed deadline in the words of grpc-js", async () => {
    const { client } = await start(layer, { one() {} });
    for (const deadline of [0, Date.now() + 20])
      expect((await callUnary(client, 1, { deadline })).details).toMatch(
        /^Deadline exceeded( after \d+\.\d{3}s,(remote_addr=127|Waiting for LB pick)|$)/,
      );
  });

  it("runs each handler in its own async context, and each callback in its caller's", async () => {
    const storage = new AsyncLocalStorage<number>();
    onTestFinished(() => storage.disable());
    const { client } = await start(layer, {
      one(call, callback) {
        const found = storage.getStore() ?? "none";
        storage.enterWith(call.request);
        callback(null, found);
      },
    });
    const seen = (id: number) =>
      new Promise((resolve) =>
        client.one(id, (_: unknown, found: unknown) => resolve([found, storage.getStore()])),
      );
    const ids = [1, 2, 3];
    expect(await Promise.all(ids.map((id) => storage.run(id, seen, id)))).toEqual(
      ids.map((id) => ["none", id]),
    );
  });

  it("never lets a target's scheme turn TLS off", async () => {
    const { address } = await start(layer, echo);
    const client = dial(layer, `http://${address}`, {}, layer.credentials.createSsl());
    for (const request of [1, 2])
      expect((await callUnary(client, request)).message).toMatch(
        /^14 UNAVAILABLE.*remove the http:/,
      );
  });

  it.skipIf(isShort)(
    "accepts a batch of calls that exceeds the connection's stream limit",
    async () => {
      const { client } = await start(layer, echo);
      const ids = [...Array(22_000).keys()];
      expect(await Promise.all(ids.map((id) => callUnary(client, id)))).toEqual(ids);
    },
  );
});
