// Tests edge cases in how calls end and how channels and servers shut down.

import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, it, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Channel } from "./client/channel.ts";
import { createClient } from "./client/client.ts";
import { Metadata } from "./metadata.ts";
import { GrpcServer } from "./server/server.ts";
import type { ServiceHandlers } from "./server-types.ts";
import { TextDefinition } from "./testing/text-service.ts";

ignoreStalls();

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function open(handlers: ServiceHandlers<typeof TextDefinition>) {
  const failures: unknown[] = [];
  const server = new GrpcServer({ onHandlerError: (error) => failures.push(error) });
  server.addService(TextDefinition, handlers);
  const { address } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  const channel = new Channel(address);
  closers.push(() => channel.close());
  return { server, channel, client: createClient(TextDefinition, channel), failures };
}

/** Starts a call that its handler never answers. */
async function openHanging() {
  let calls = 0;
  const opened = await open({
    one() {
      calls++;
      return new Promise(() => {});
    },
  });
  const call = opened.client.one("a").catch((error) => error.code);
  await vi.waitFor(() => expect(calls).toBe(1), patience);
  return { ...opened, call };
}

it("shortens a channel's grace period when close is called again", async () => {
  const { channel, call } = await openHanging();
  const closed = channel.close(3_600_000);
  await channel.close(0);
  await closed;
  expect(await call).toBe(Status.CANCELLED);
});

it("shortens a server's grace period when shutdown is called again", async () => {
  const { server, call } = await openHanging();
  const stopped = server.shutdown(3_600_000);
  await server.shutdown(0);
  await stopped;
  expect(await call).toBe(Status.UNAVAILABLE);
});

it("does not start a stream whose request cannot be encoded", async () => {
  const { channel, client } = await open({});
  const broken = 5 as unknown as string;
  expect(() => client.down(broken)).toThrow();
  expect(channel.statistics().callsStarted).toBe(0);
});

it("does not report a handler that aborts because its call was cancelled", async () => {
  const reasons: unknown[] = [];
  const { client, failures } = await open({
    async one(request, context) {
      try {
        if (request === "late") {
          while (!context.cancelled) await sleep(5);
          context.signal.throwIfAborted();
        }
        await sleep(3_600_000, undefined, { signal: context.signal });
      } catch (error) {
        reasons.push(error);
        throw error;
      }
      return "";
    },
  });
  for (const request of ["early", "late"]) {
    await expect(client.one(request, { timeoutMs: 100 })).rejects.toThrow();
  }
  await vi.waitFor(() => expect(reasons.length).toBe(2), patience);
  await new Promise((resolve) => setImmediate(resolve));
  expect(failures).toEqual([]);
});

it("resolves headers as empty when a stream succeeds without a message", async () => {
  const { client } = await open({
    // biome-ignore lint/correctness/useYield: this handler sends no responses
    async *down(_request, context) {
      context.setTrailers(new Metadata({ a: "b" }));
    },
  });
  const stream = client.down("a");
  expect((await stream.trailers).get("a")).toBe("b");
  expect((await stream.headers).isEmpty).toBe(true);
});

it("lets many calls share a signal without a listener warning", async () => {
  const { client } = await open({ one: () => new Promise(() => {}) });
  const warn = vi.spyOn(process, "emitWarning");
  try {
    const controller = new AbortController();
    const { signal } = controller;
    const calls = Array.from({ length: 30 }, () => client.one("a", { signal }));
    controller.abort();
    for (const call of calls) await expect(call).rejects.toMatchObject({ code: Status.CANCELLED });
    expect(warn).not.toHaveBeenCalled();
  } finally {
    warn.mockRestore();
  }
});
