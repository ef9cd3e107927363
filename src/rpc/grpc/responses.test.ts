// A response reaches the caller however early or large it is. If there is no response, the error
// explains why.

import net from "node:net";
import grpc from "@grpc/grpc-js";
import { expect, it, onTestFinished } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { makeCertificate } from "../../store/peer/testing/certificates.ts";
import type { ChannelOptions } from "./client/channel.ts";
import { RpcError } from "./rpc-error.ts";
import { statusHeaders } from "./server/status-headers.ts";
import { listenOnLoopback, never, openText, readAll, serveText } from "./testing/loopback.ts";
import { MemoryServices, settle } from "./testing/memory-services.ts";

it.each([1, 200_000])(
  "delivers an early response of %i bytes to a client that writes everything before reading",
  async (bytes) => {
    const answer = "a".repeat(bytes);
    const { address } = await serveText({
      up: async () => answer,
      async *both() {
        yield answer;
      },
    });
    const { client } = openText(address);
    const [up, both] = [client.up(), client.both()];
    for (const call of [up, both]) {
      for (let i = 0; i < 40; i++) await call.write("x".repeat(100_000));
      call.end();
    }
    await up.trailers;
    expect([await up.response, await readAll(both)]).toEqual([answer, [answer]]);
  },
);

it("delivers a long status message whole, or truncates it to the client's header limit", async () => {
  const message = " zu groß ".repeat(20_000);
  const { address } = await serveText({
    one: () => Promise.reject(new StatusError(Status.NOT_FOUND, message)),
  });
  const code = Status.NOT_FOUND;
  await expect(openText(address).client.one("")).rejects.toMatchObject({ code, message });
  const { client } = openText(address, { http2Options: { headerListBytesMax: 8_192 } });
  const cut = expect.stringMatching(/^( zu groß ){500}.*\(truncated\)$/);
  await expect(client.one("")).rejects.toMatchObject({ code, message: cut });
  for (let limit = 200; limit < 220; limit++) {
    const text = statusHeaders([], code, "€".repeat(99), [], limit).at(-1) as string;
    expect(decodeURIComponent(text)).toMatch(/^€+\.\.\./);
  }
});

it("reports metadata that exceeds the client's limit, and keeps an error's code", async () => {
  const large = { note: "a".repeat(100_000) };
  const { address } = await serveText({
    one(text, context) {
      if (text === "error") throw new RpcError(Status.NOT_FOUND, "nobody", large);
      if (text === "headers") context.sendHeaders(large);
      if (text === "trailers") context.setTrailers(large);
      return text;
    },
  });
  const { client } = openText(address, { http2Options: { headerListBytesMax: 8_192 } });
  const message = expect.stringContaining("larger than the client's limit");
  for (const text of ["error", "headers", "trailers"]) {
    const code = text === "error" ? Status.NOT_FOUND : Status.RESOURCE_EXHAUSTED;
    await expect(client.one(text)).rejects.toMatchObject({ code, message });
  }
  expect(await openText(address).client.one("trailers")).toBe("trailers");
});

it("delivers the code of an oversized error to grpc-js, which advertises no limit", async () => {
  const long = "X".repeat(100_000);
  const { address } = await serveText({
    one: (text) => Promise.reject(new RpcError(Status.NOT_FOUND, long, text ? { long } : {})),
  });
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
  });
  onTestFinished(() => client.close());
  for (const text of ["", "with trailers"]) {
    const error = await new Promise((resolve) => {
      client.makeUnaryRequest("/test.Text/One", () => Buffer.from(text), String, text, resolve);
    });
    expect(error).toMatchObject({ code: Status.NOT_FOUND });
  }
});

it("says what the call was waiting for when its deadline passes or its signal aborts", async () => {
  const secure = await serveText({}, {}, { tls: await makeCertificate("unknown") });
  const { channel, client } = openText(secure.address, { tls: {} });
  await expect(client.one("")).rejects.toThrow("certificate");
  for (const limit of [() => ({ timeoutMs: 20 }), () => ({ signal: AbortSignal.timeout(20) })]) {
    await expect(client.one("", { waitForReady: true, ...limit() })).rejects.toThrow("certificate");
    await expect(channel.waitForReady(limit())).rejects.toThrow("certificate");
  }
  const late = (target: string, options?: ChannelOptions) =>
    expect(openText(target, options).client.one("", { timeoutMs: 20 })).rejects;
  const silent = await listenOnLoopback(net.createServer());
  await late(silent).toThrow(`still connecting to ${silent}`);
  await late(silent, { credentials: never }).toThrow("waiting for the call's credentials");
  const resolvers = { own: () => ({ resolveNow() {}, close() {} }) };
  await late("own:///name", { resolvers }).toThrow("not been resolved");
  const full = openText((await serveText({}, { maxConcurrentStreams: 1 })).address);
  full.client.both();
  await full.channel.waitForReady();
  await expect(full.client.one("", { timeoutMs: 20 })).rejects.toThrow(
    "limit of 1 concurrent calls",
  );
});

it("reports the last attempt's failure when the deadline passes between retries", async () => {
  const services = new MemoryServices();
  onTestFinished(() => services.close());
  services.serve("a:1", (call) => call.fail(Status.UNAVAILABLE, "the database is down"));
  const pauses = { initialBackoff: "1s", maxBackoff: "1s", backoffMultiplier: 1 };
  const retryPolicy = { ...pauses, maxAttempts: 3, retryableStatusCodes: ["UNAVAILABLE"] };
  const serviceConfig = JSON.stringify({ methodConfig: [{ name: [{}], retryPolicy }] });
  const asked = services
    .open(["a:1"], { serviceConfig })
    .rawUnary("/t.T/Ask", Buffer.alloc(0), { timeoutMs: 100 });
  const failed = expect(asked).rejects.toThrow("the database is down");
  await settle();
  services.clock.advance(200);
  await failed;
});

it("cancels open streams when the channel closes, but keeps responses already received", async () => {
  const { address } = await serveText({
    async *down() {
      yield* "a".repeat(100);
    },
  });
  const { channel, client } = openText(address);
  const [open, done] = [client.both(), client.down("")];
  await expect.poll(() => channel.statistics().callsSucceeded).toBe(1);
  await channel.close();
  await expect(readAll(open)).rejects.toMatchObject({ code: Status.CANCELLED });
  expect(await readAll(done)).toHaveLength(100);
});
