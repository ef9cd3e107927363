import { afterEach, describe, expect, it, vi } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import { patience } from "../../../base/testing/patience.ts";
import { Channel } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import type { Client } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import type { ServiceHandlers } from "../server-types.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { type CallInterceptor, onCall } from "./on-call.ts";
import { GrpcServer } from "./server.ts";

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

const handlers: ServiceHandlers<typeof TextDefinition> = {
  one: (request, context) => `${request} for ${context.metadata.get("x-user") ?? "nobody"}`,
  async *down(request) {
    for (const letter of request) yield letter;
  },
  async up(requests) {
    let all = "";
    for await (const request of requests) all += request;
    return all;
  },
  async *both(requests) {
    for await (const request of requests) yield `<${request}>`;
  },
};

/** Returns a client for a server with these interceptors, of which the first is the outermost. */
async function open(
  intercept: CallInterceptor[],
  own: ServiceHandlers<typeof TextDefinition> = {},
): Promise<Client<typeof TextDefinition>> {
  const server = new GrpcServer({ interceptors: intercept.map(onCall) });
  server.addService(TextDefinition, { ...handlers, ...own });
  const { port } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  const channel = new Channel(`127.0.0.1:${port}`);
  closers.push(() => channel.close());
  return createClient(TextDefinition, channel);
}

async function collect(stream: AsyncIterable<string>): Promise<string[]> {
  const found: string[] = [];
  for await (const one of stream) found.push(one);
  return found;
}

describe("onCall", () => {
  it("changes the metadata and messages of unary calls, with the first interceptor outermost", async () => {
    const client = await open([
      async (context, next) => {
        context.metadata.set("x-user", "ann");
        context.setTrailers(new Metadata({ "x-method": context.method.name }));
        return `[${await next()}]`;
      },
      (_context, next) => next({ request: (text) => `${text}!`, response: (text) => `(${text})` }),
    ]);
    const trailers: (string | undefined)[] = [];
    const onTrailers = (metadata: Metadata) => trailers.push(metadata.get("x-method"));
    expect(await client.one("tea", { onTrailers })).toBe("[(tea! for ann)]");
    expect(trailers).toEqual(["One"]);
  });

  it("transforms every message of a stream", async () => {
    const client = await open([
      (_context, next) =>
        next({ request: (text: string) => text.toUpperCase(), response: (text) => `${text}.` }),
    ]);
    expect(await collect(client.down("abc"))).toEqual(["A.", "B.", "C."]);
    const up = client.up();
    for (const text of ["x", "y"]) await up.write(text);
    up.end();
    expect(await up.response).toBe("XY.");
    const both = client.both();
    await both.write("one");
    both.end();
    expect(await collect(both)).toEqual(["<ONE>."]);
  });

  it("can reject a call, answer it directly or translate its error", async () => {
    const client = await open(
      [
        async (context, next) => {
          if (context.metadata.get("x-refuse")) throw new StatusError(Status.UNAUTHENTICATED, "no");
          if (context.metadata.get("x-cached")) return "from the cache";
          try {
            return await next();
          } catch (error) {
            throw new StatusError(Status.ABORTED, `was: ${(error as Error).message}`);
          }
        },
      ],
      {
        one() {
          throw new StatusError(Status.NOT_FOUND, "gone");
        },
        // biome-ignore lint/correctness/useYield: this handler fails before its first response
        async *down() {
          throw new StatusError(Status.NOT_FOUND, "gone too");
        },
      },
    );
    const refused = { metadata: new Metadata({ "x-refuse": "1" }) };
    const cached = { metadata: new Metadata({ "x-cached": "1" }) };
    await expect(client.one("a", refused)).rejects.toMatchObject({ code: Status.UNAUTHENTICATED });
    await expect(collect(client.down("a", refused))).rejects.toMatchObject({ message: "no" });
    expect(await client.one("a", cached)).toBe("from the cache");
    await expect(client.one("a")).rejects.toMatchObject({
      code: Status.ABORTED,
      message: "was: gone",
    });
    await expect(collect(client.down("a"))).rejects.toMatchObject({ message: "was: gone too" });
  });

  it("fails a unary call whose interceptor neither calls next nor returns a response", async () => {
    const client = await open([async () => undefined]);
    await expect(client.one("a")).rejects.toThrow("an interceptor of One produced no response");
  });

  it("applies backpressure to the handler, and reports a cancelled stream to the interceptor", async () => {
    let produced = 0;
    const errors: unknown[] = [];
    let isClosed = false;
    const client = await open(
      [
        async (_context, next) => {
          try {
            return await next();
          } catch (error) {
            errors.push(error);
            throw error;
          }
        },
      ],
      {
        async *down() {
          try {
            for (;;) {
              produced++;
              yield "x".repeat(100_000);
            }
          } finally {
            isClosed = true;
          }
        },
      },
    );
    const stream = client.down("");
    const replies = stream[Symbol.asyncIterator]();
    await replies.next();
    // Wait until the windows and queues are full, which is when the count stops growing.
    let before = -1;
    await vi.waitFor(
      () => {
        const isStill = before === produced;
        before = produced;
        expect(isStill).toBe(true);
      },
      { ...patience, interval: 200 },
    );
    expect(produced).toBeLessThan(1_000);
    stream.cancel();
    await vi.waitFor(() => expect(errors.length).toBe(1), patience);
    expect(errors[0]).toMatchObject({ code: Status.CANCELLED });
    await vi.waitFor(() => expect(isClosed).toBe(true), patience);
  });
});
