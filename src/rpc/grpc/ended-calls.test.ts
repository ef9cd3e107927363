// Using a call after it has ended is harmless on both the client and the server. Programs rarely
// await a write or a cancellation, and an unhandled rejection would terminate the process. Vitest
// fails the run if one occurs.

import { afterEach, expect, it } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { Channel } from "./client/channel.ts";
import { createClient } from "./client/client.ts";
import { Metadata } from "./metadata.ts";
import { onCall } from "./server/on-call.ts";
import { GrpcServer, type GrpcServerOptions } from "./server/server.ts";
import type { CallContext, ServiceHandlers } from "./server-types.ts";
import { TextDefinition } from "./testing/text-service.ts";

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function serve(
  handlers: ServiceHandlers<typeof TextDefinition>,
  options: GrpcServerOptions = {},
) {
  const server = new GrpcServer(options);
  server.addService(TextDefinition, handlers);
  const { port } = await server.listen({ port: 0 });
  const channel = new Channel(`127.0.0.1:${port}`);
  closers.push(
    () => server.shutdown(0),
    () => channel.close(),
  );
  return { channel, client: createClient(TextDefinition, channel) };
}

/**
 * Waits one event loop turn, because Node reports unhandled rejections after the microtasks have
 * run.
 */
const turn = () => new Promise((resolve) => setImmediate(resolve));

it("rejects writes to an ended stream without causing an unhandled rejection", async () => {
  const { client } = await serve({
    // biome-ignore lint/correctness/useYield: this handler sends no responses
    async *both(names) {
      for await (const name of names) {
        if (name === "fail") throw new StatusError(Status.NOT_FOUND, "nobody");
        return;
      }
    },
    async up() {
      throw new StatusError(Status.NOT_FOUND, "nobody");
    },
  });
  for (const [name, code] of [
    ["end", Status.CANCELLED],
    ["fail", Status.NOT_FOUND],
  ] as const) {
    const call = client.both();
    const next = call[Symbol.asyncIterator]().next();
    call.write(name);
    await call.trailers;
    call.write("ignored");
    call.end();
    call.cancel();
    await turn();
    await expect(call.write("awaited")).rejects.toMatchObject({ code });
    if (code === Status.NOT_FOUND) await expect(next).rejects.toMatchObject({ code });
    else await expect(next).resolves.toMatchObject({ done: true });
  }
  const up = client.up();
  const { response } = up;
  await up.trailers;
  up.write("ignored");
  await turn();
  await expect(response).rejects.toMatchObject({ code: Status.NOT_FOUND });
});

it("causes no unhandled rejection when a call ends while a write is blocked", async () => {
  const { client } = await serve({
    async up(_, context) {
      await new Promise((resolve) => context.signal.addEventListener("abort", resolve));
      return "";
    },
  });
  const call = client.up({ timeoutMs: 50 });
  const { response, headers } = call;
  for (let i = 0; i < 10; i++) call.write("a".repeat(100_000));
  await call.trailers;
  await turn();
  for (const promise of [response, headers]) {
    await expect(promise).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
  }
});

it("lets a handler use its context after the call has ended", async () => {
  let context: CallContext | undefined;
  let next: Promise<unknown> | undefined;
  const { client } = await serve({
    async one(text, its) {
      context = its;
      its.sendHeaders(new Metadata({ "x-name": "1" }));
      return text;
    },
    async *both(names, its) {
      context = its;
      next = names[Symbol.asyncIterator]().next();
      yield "first";
      await new Promise(() => {});
    },
  });
  const useAll = async () => {
    context?.sendHeaders(new Metadata());
    context?.setTrailers(new Metadata());
    if (context) context.responseEncoding = "gzip";
    await turn();
  };
  await client.one("a");
  await useAll();
  for await (const _ of client.both()) break;
  await expect.poll(() => context?.cancelled).toBe(true);
  await useAll();
  await expect(next).rejects.toMatchObject({ code: Status.CANCELLED });
});

it("lets an interceptor ignore the promise that next() returns", async () => {
  const hasty = onCall(async (_, next) => {
    next();
    throw new StatusError(Status.ABORTED, "no time");
  });
  const { client } = await serve(
    {
      async one() {
        await turn();
        throw new StatusError(Status.NOT_FOUND, "nobody");
      },
      // biome-ignore lint/correctness/useYield: this handler fails before its first response
      async *down() {
        await turn();
        throw new StatusError(Status.NOT_FOUND, "nobody");
      },
    },
    { interceptors: [hasty] },
  );
  await expect(client.one("a")).rejects.toMatchObject({ code: Status.ABORTED });
  const read = async () => {
    for await (const _ of client.down("a"));
  };
  await expect(read()).rejects.toMatchObject({ code: Status.ABORTED });
  for (let i = 0; i < 5; i++) await turn();
});

it("lets the caller ignore the promises of waitForReady, watchState and close", async () => {
  const connector = () => new Promise<never>(() => {});
  const channel = new Channel("127.0.0.1:1", {}, { connector });
  const ready = channel.waitForReady({ timeoutMs: 60_000 });
  channel.watchState("IDLE", { timeoutMs: 1 });
  channel.close();
  channel.waitForReady();
  await turn();
  await expect(ready).rejects.toMatchObject({ code: Status.CANCELLED });
  await channel.close();
});
