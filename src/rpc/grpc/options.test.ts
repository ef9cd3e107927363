// Options and arguments from plain JavaScript callers are either interpreted correctly or rejected
// by name.

import { expect, it, onTestFinished, vi } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { Channel } from "./client/channel.ts";
import { createClient } from "./client/client.ts";
import type { ClientInterceptor } from "./client-types.ts";
import { Metadata } from "./metadata.ts";
import { HealthService } from "./server/health.ts";
import { GrpcServer } from "./server/server.ts";
import { never, openText, readAll, serveText } from "./testing/loopback.ts";
import { TextDefinition } from "./testing/text-service.ts";

it("rejects invalid options and arguments, naming the problem", async () => {
  const { address, server } = await serveText();
  const { channel, client } = openText(address);
  const call = (input: never) => client.one("", input);
  const makeChannel = (input: never) => new Channel(address, input);
  const makeServer = (input: never) => new GrpcServer(input);
  const listen = (input: never) => server.listen(input);
  const cases: [(input: never) => unknown, unknown, string][] = [
    [call, { timeout: 5 }, "did you mean timeoutMs"],
    [call, { timeoutMs: "1000" }, "option timeoutMs"],
    [call, { timeoutMs: Date.now() + 500 }, "use deadline"],
    [call, { deadline: 500 }, "use timeoutMs"],
    [call, { deadline: new Date("soon") }, "option deadline"],
    [call, { signal: new AbortController() }, "option signal"],
    [call, { encoding: "br" }, "option encoding"],
    [call, () => {}, "options of a call"],
    [(input) => client.up(input), ["a", "b"], "options of a call"],
    [(input) => channel.waitForReady(input), { timeout: 5 }, '"timeout"'],
    [(input) => channel.watchState(input), 2, "state to watch"],
    [(input) => channel.close(input), { graceMs: 5 }, "graceMs"],
    [makeChannel, { "grpc.max_receive_message_length": 5 }, "maxReceiveMessageBytes"],
    [makeChannel, { maxSendMessageBytes: -1 }, "Infinity for no limit"],
    [makeChannel, { keepalive: { time: 5 } }, "timeMs"],
    [(input) => new Channel(input), undefined, "host:port"],
    [(input) => createClient(TextDefinition, input), address, "a Channel"],
    [(input) => makeServer(input).listen({ port: 0 }), { tls: {} }, "pass it to listen()"],
    [makeServer, { interceptor: {} }, "did you mean interceptors"],
    [makeChannel, { ssl: true }, "use tls"],
    [makeChannel, { allowPlainCredentials: "false" }, "true or false"],
    [call, { headers: { a: "b" } }, "use metadata"],
    [(input) => channel.waitForReady(input), 500, "must be an object"],
    [makeServer, { interceptors: [async () => {}] }, "onCall"],
    [makeServer, { maxConcurrentStreams: -1 }, "maxConcurrentStreams"],
    [listen, 0, "options of listen()"],
    [listen, { http2Options: { maxFrameBytes: 5 } }, "maxFrameBytes"],
    [(input) => new GrpcServer().addService(TextDefinition, input), { one: "x" }, "handler one"],
    [(input) => new HealthService().setStatus("", input), "serving", '"SERVING"'],
  ];
  for (const [use, input, text] of cases) {
    const failure = { code: Status.INVALID_ARGUMENT, message: expect.stringContaining(text) };
    await expect(async () => use(input as never), text).rejects.toMatchObject(failure);
  }
  expect(await client.one("x")).toBe("x");
});

it("accepts one options object for server, listener, channel and call, and warns once each about an unknown option", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const shared = {
    port: 0,
    timeoutMs: 60_000,
    region: "west",
    keepalive: { timeMs: "60000", note: 1 },
  } as never;
  const { client } = openText((await serveText({}, shared, shared)).address, shared);
  for (const text of ["a", "b"]) expect(await client.one(text, shared)).toBe(text);
  expect(warn.mock.calls.filter(([text]) => String(text).startsWith('"region"'))).toHaveLength(4);
});

it("treats false as an unset option and numeric strings as numbers", async () => {
  const options = { keepalive: false, interceptors: [false], maxReceiveMessageBytes: "10" };
  const { address, server } = await serveText({}, options as never, { tls: false as never });
  const { client, channel } = openText(address, { keepalive: false, credentials: false } as never);
  expect(await client.one("x", { signal: false } as never)).toBe("x");
  expect(await Promise.all(["a", "b"].map(client.one as never))).toEqual(["a", "b"]);
  await expect(client.one("x".repeat(20))).rejects.toMatchObject({
    code: Status.RESOURCE_EXHAUSTED,
  });
  await channel.close("10" as never);
  await server.shutdown("SIGTERM" as never);
});

it("honours every form of deadline, and does not send a call whose deadline has passed", async () => {
  const { channel, client } = openText((await serveText({ one: never })).address);
  await channel.waitForReady();
  const code = Status.DEADLINE_EXCEEDED;
  const soon = Date.now() + 30;
  const limits = [
    { deadline: new Date(soon) },
    { deadline: soon },
    { deadlineMs: soon },
    { deadlineMs: channel.nowMs() + 30 },
  ];
  await Promise.all(
    limits.map((limit) => expect(client.one("", limit)).rejects.toMatchObject({ code })),
  );
  await expect(client.one("", { timeoutMs: 0 })).rejects.toMatchObject({ code, notExecuted: true });
});

it("treats null as unset, accepts a handler's context as options, and lets interceptors add options", async () => {
  const noting: ClientInterceptor = (next) => (method, options, listener) =>
    next(method, { ...options, ...{ note: 1 } }, listener);
  const { address } = await serveText(
    { one: (_, { metadata }) => metadata.get("who") ?? "x" },
    {},
    { port: "0" as never },
  );
  const { client } = openText(address, { interceptors: [noting], keepalive: null as never });
  const none = { timeoutMs: null, signal: null, metadata: null, credentials: null } as never;
  expect(await client.one("", none)).toBe("x");
  const front = await serveText({ one: (text, context) => client.one(text, context) });
  const metadata = { who: "Ann" } as never;
  expect(await openText(front.address).client.one("", { metadata })).toBe("Ann");
});

it("fails the call of a handler that returns the wrong kind of result, and reports it to onHandlerError", async () => {
  const errors: unknown[] = [];
  const down = async (text: string) => {
    if (text === "throws") throw new StatusError(Status.NOT_FOUND, "nobody");
    return text === "list" ? ["a", "b"] : { text };
  };
  async function* one() {
    yield "a";
  }
  const { server, address } = await serveText({ down, one } as never, {
    onHandlerError: (error) => errors.push(error),
  });
  server.addRawUnary("/raw.Raw/Late", () => Promise.reject(new Error("a bug")));
  const { channel, client } = openText(address);
  expect(await readAll(client.down("list"))).toEqual(["a", "b"]);
  await expect(readAll(client.down("throws"))).rejects.toThrow("nobody");
  await expect(readAll(client.down("single"))).rejects.toThrow("internal error");
  await expect(client.one("")).rejects.toThrow("internal error");
  await expect(channel.rawUnary("/raw.Raw/Late", Buffer.alloc(0))).rejects.toThrow(
    "internal error",
  );
  expect(errors.join()).toMatch(/yield the responses.*a single message.*a bug/);
  const both = client.both();
  both.end();
  await expect(both.write("lost")).rejects.toThrow("after end()");
});

it("snapshots a call's metadata, so that later changes do not affect a queued call", async () => {
  const { address } = await serveText({ one: (_, { metadata }) => `${metadata.get("who")}` });
  const { client } = openText(address);
  const metadata = new Metadata();
  const calls = ["Ann", "Bob"].map((name) => {
    metadata.set("who", name);
    return client.one("", { metadata });
  });
  expect(await Promise.all(calls)).toEqual(["Ann", "Bob"]);
});

it("cancels the call that an interceptor started before it threw", async () => {
  const failing: ClientInterceptor = (next) => (method, options, listener) => {
    next(method, options, listener);
    throw new Error("a bug");
  };
  const { channel, client } = openText((await serveText()).address, { interceptors: [failing] });
  await expect(client.one("")).rejects.toThrow("a bug");
  await expect.poll(() => channel.statistics().callsFailed).toBe(1);
});

it("passes unknown options to interceptors, and still validates the known ones", async () => {
  const seen: unknown[] = [];
  const reading: ClientInterceptor = (next) => (method, options, listener) => {
    seen.push(options);
    return next(method, options, listener);
  };
  const { client } = openText((await serveText()).address, { interceptors: [reading] });
  expect(await client.one("x", { tenant: "blue" } as never)).toBe("x");
  await expect(client.one("x", { tenant: "red", signal: 1 } as never)).rejects.toThrow("signal");
  expect(seen).toMatchObject([{ tenant: "blue" }]);
});
