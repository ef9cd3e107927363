// Invalid input or a faulty callback fails only its own call, and does so immediately. Other calls
// on the connection and the channel are not affected.

import { afterEach, describe, expect, it } from "vitest";
import { Status } from "../../base/status.ts";
import type { Balancer, BalancerFactory } from "./balancer/balancer.ts";
import { SpreadBalancer } from "./balancer/spread-balancer.ts";
import { Channel, type ChannelOptions } from "./client/channel.ts";
import { createClient } from "./client/client.ts";
import type { CallInit, CallOptions, ClientInterceptor } from "./client-types.ts";
import { RpcError } from "./rpc-error.ts";
import { GrpcServer, type GrpcServerOptions } from "./server/server.ts";
import type { CallContext } from "./server-types.ts";
import { TextDefinition } from "./testing/text-service.ts";

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

type Handler = (text: string, context: CallContext) => string;

async function serve(one: Handler = (text) => text, options: GrpcServerOptions = {}) {
  const server = new GrpcServer({ onHandlerError: () => {}, ...options });
  server.addService(TextDefinition, {
    one,
    async *down(text, context) {
      yield one(text, context);
    },
    async *both(texts, context) {
      for await (const text of texts) yield one(text, context);
    },
  });
  const { port } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  return `127.0.0.1:${port}`;
}

function open(target: string, options: ChannelOptions = {}) {
  const channel = new Channel(target, { allowPlainCredentials: true, ...options });
  closers.push(() => channel.close());
  return createClient(TextDefinition, channel);
}

type Client = ReturnType<typeof open>;

type Ask = (client: Client, options?: CallOptions) => Promise<string>;
/** Like Ask, but with the options that a plain JavaScript caller can pass. */
type AskFreely = (client: Client, options?: CallInit) => Promise<string>;

const typedKinds: Readonly<Record<string, Ask>> = {
  unary: (client, options) => client.one("x", options),
  async "server stream"(client, options) {
    for await (const text of client.down("x", options)) return text;
    return "nothing";
  },
  async "bidi stream"(client, options) {
    const call = client.both(options);
    call.write("x");
    for await (const text of call) return text;
    return "nothing";
  },
};
const kinds = typedKinds as Readonly<Record<string, AskFreely>>;

/**
 * Checks that a call with these options fails with `text`, while concurrent and later calls
 * succeed.
 */
async function expectOwnFailure(client: Client, options: CallInit, text: string | RegExp) {
  for (const ask of Object.values(kinds)) {
    const before = ask(client);
    const wrong = ask(client, options);
    const after = ask(client);
    await expect(wrong).rejects.toThrow(text);
    expect([await before, await after, await ask(client)]).toEqual(["x", "x", "x"]);
  }
}

it("accepts plain objects as metadata and credentials, and reports invalid values", async () => {
  const target = await serve((text, { metadata }) => metadata.get("who") ?? text);
  for (const like of [{ who: "Ann" }, new Map([["who", "Ann"]]), new Headers({ who: "Ann" })]) {
    for (const ask of Object.values(kinds)) {
      expect(await ask(open(target), { metadata: like })).toBe("Ann");
      expect(await ask(open(target), { credentials: async () => like })).toBe("Ann");
    }
  }
  const wrong = { who: 5 } as never;
  await expectOwnFailure(open(target), { metadata: wrong }, '"who" takes a string');
  await expectOwnFailure(open(target), { credentials: () => wrong }, '"who" takes a string');
  await expectOwnFailure(open(target), { credentials: {} as never }, "credentials");
  await expectOwnFailure(open(target), { timeoutMs: "soon" as never }, "option timeoutMs");
  await expect(kinds.unary?.(open(target), { metadata: wrong })).rejects.toBeInstanceOf(RpcError);
});

it("rejects a promise that is passed as a message or as metadata", async () => {
  const client = open(await serve());
  const forgotten = Promise.resolve("x") as never;
  await expect(async () => client.one(forgotten)).rejects.toThrow("await it first");
  await expect(async () => client.both().write(forgotten)).rejects.toThrow("await it first");
  await expectOwnFailure(client, { metadata: forgotten }, "cannot be a Promise");
});

it("accepts plain objects as a handler's headers and trailers, and reports invalid values", async () => {
  const target = await serve((text, context) => {
    if (text === "x") return text;
    const metadata = text === "plain" ? { who: "Ann" } : ({ who: 5 } as never);
    if (text !== "trailers") context.sendHeaders(metadata);
    context.setTrailers(metadata);
    return text;
  });
  const client = open(target);
  const seen: (string | undefined)[] = [];
  await client.one("plain", {
    onHeaders: (headers) => seen.push(headers.get("who")),
    onTrailers: (trailers) => seen.push(trailers.get("who")),
  });
  expect(seen).toEqual(["Ann", "Ann"]);
  for (const text of ["headers", "trailers"]) {
    await expect(client.one(text)).rejects.toThrow('"who" takes a string');
    for await (const one of client.down("x")) expect(one).toBe("x");
  }
});

describe("a client interceptor", () => {
  const failing = (where: "start" | "onMessage" | "onEnd" | "result"): ClientInterceptor => {
    return (next) => (method, options, listener) => {
      if (options.hashKey !== "wrong") return next(method, options, listener);
      const fail = () => {
        throw new Error("a bug");
      };
      if (where === "start") fail();
      const call = next(method, options, {
        onHeaders: (headers) => listener.onHeaders(headers),
        onMessage: where === "onMessage" ? fail : (...message) => listener.onMessage(...message),
        onDrain: () => listener.onDrain(),
        onEnd: where === "onEnd" ? fail : (...end) => listener.onEnd(...end),
      });
      return where === "result" ? (undefined as never) : call;
    };
  };

  it.each(["start", "onMessage", "onEnd", "result"] as const)(
    "fails only its own call when it has a bug in %s",
    async (where) => {
      const client = open(await serve(), { interceptors: [failing(where)] });
      const text = where === "result" ? "returned no call" : "a bug";
      for (const ask of [kinds.unary, kinds["bidi stream"]] as const) {
        const before = ask?.(client);
        const wrong = async () => {
          const call = ask === kinds.unary ? undefined : client.both({ hashKey: "wrong" });
          if (call === undefined) return client.one("x", { hashKey: "wrong" });
          call.write("x");
          call.end();
          for await (const _ of call);
          return "";
        };
        await expect(wrong()).rejects.toThrow(text);
        expect([await before, await ask?.(client)]).toEqual(["x", "x"]);
      }
    },
  );

  it("is rejected by the constructor if it does not return a function", () => {
    const interceptors = [() => undefined as never];
    expect(() => new Channel("127.0.0.1:1", { interceptors })).toThrow("must return a function");
  });
});

it("ends the call when a server interceptor or observer throws", async () => {
  const target = await serve(undefined, {
    interceptors: [
      {
        begin({ metadata }) {
          const fault = metadata.get("fault");
          if (fault === "throws") throw new Error("a bug");
          if (fault === "promise") return Promise.reject(new Error("a bug")) as never;
          const onEnd = () => {
            throw new Error("a bug");
          };
          return fault === "observer" ? { onEnd } : undefined;
        },
      },
    ],
    onHandlerError() {
      throw new Error("a bug of who reports bugs");
    },
  });
  const client = open(target);
  for (const fault of ["throws", "promise"]) {
    await expectOwnFailure(client, { metadata: { fault } }, "internal error");
  }
  for (const ask of Object.values(kinds)) {
    expect(await ask(client, { metadata: { fault: "observer" } })).toBe("x");
  }
});

describe("a custom balancer", () => {
  const fail = () => {
    throw new Error("a bug");
  };
  const spread = (picker: Partial<ConstructorParameters<typeof SpreadBalancer>[0]>) => () =>
    new SpreadBalancer({ update() {}, pick: () => undefined, ...picker });
  const faults: Readonly<Record<string, BalancerFactory>> = {
    "pick() throws": spread({ pick: fail }),
    "pick() returns an invalid value": spread({ pick: () => ({}) as never }),
    "update() throws": spread({ update: fail }),
    "connect() throws": () => Object.assign(spread({})(), { connect: fail }),
    "its state is invalid": () => Object.defineProperty(spread({})(), "state", { value: "fine" }),
  };

  it.each(Object.keys(faults))("fails calls immediately when %s", async (name) => {
    const balancers = { own: faults[name] as BalancerFactory };
    const client = open(await serve(), { balancer: "own", balancers });
    const failure = { code: Status.INTERNAL, message: expect.stringContaining("balancer failed") };
    await expect(client.one("x")).rejects.toMatchObject(failure);
    await expect(client.one("x", { waitForReady: true })).rejects.toMatchObject(failure);
  });

  it("is rejected by the constructor if its factory returns no balancer", () => {
    const balancers = { own: () => undefined as never as Balancer };
    const make = () => new Channel("127.0.0.1:1", { balancer: "own", balancers });
    expect(make).toThrow("did not return a balancer");
  });
});

it("fails calls immediately on an invalid resolution, and recovers on a valid one", async () => {
  const address = await serve();
  const answers: unknown[] = [undefined, { endpoints: 5 }, { endpoints: [null] }];
  for (const answer of answers) {
    let say: (resolution: never) => void = () => {};
    const client = open("own:///name", {
      resolvers: {
        own(_, listener) {
          say = (resolution) => listener.onResolved(resolution);
          return undefined as never;
        },
      },
    });
    const asked = client.one("x");
    say(answer as never);
    await expect(asked).rejects.toMatchObject({ code: Status.UNAVAILABLE });
    say({ endpoints: [{ address }] } as never);
    expect(await client.one("x", { waitForReady: true })).toBe("x");
  }
});
