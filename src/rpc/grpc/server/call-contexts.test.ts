// An AsyncLocalStorage store that server code enters is visible to its own call and to no other
// call on the connection. Tracing, logging and authorization depend on this.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, expect, it } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { Status } from "../../../base/status.ts";
import { Channel } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import { Metadata } from "../metadata.ts";
import type { CallContext, RawStreamCall, ServerInterceptor } from "../server-types.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { GrpcServer, type GrpcServerOptions } from "./server.ts";

ignoreStalls();

const storage = new AsyncLocalStorage<string>();
const users = ["Ann", "Bob", "Cid"];
const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** Enters a store unless there already is one, as tracing libraries do. */
function enter(name: string): void {
  if (storage.getStore() === undefined) storage.enterWith(name);
}

const seen = () => storage.getStore() ?? "nobody";
const turn = () => new Promise((resolve) => setImmediate(resolve));

async function connect(server: GrpcServer): Promise<Channel> {
  const { port } = await server.listen({ port: 0 });
  const channel = new Channel(`127.0.0.1:${port}`);
  closers.push(
    () => server.shutdown(0),
    () => channel.close(),
  );
  return channel;
}

async function textClient(options: GrpcServerOptions = {}) {
  const server = new GrpcServer(options);
  server.addService(TextDefinition, {
    async one(name) {
      enter(name);
      await turn();
      return seen();
    },
    async *down(name) {
      enter(name);
      for (let i = 0; i < 3; i++) {
        await turn();
        yield seen();
      }
    },
    async up(names) {
      for await (const name of names) enter(name);
      return seen();
    },
    async *both(names, context) {
      enter(context.metadata.get("user") ?? "");
      for await (const name of names) yield `${name} ${seen()}`;
    },
  });
  return createClient(TextDefinition, await connect(server));
}

/** Calls for all users concurrently and then sequentially, and returns all responses. */
async function askAll(ask: (user: string) => Promise<string>): Promise<string[]> {
  const answers = await Promise.all(users.map(ask));
  for (const user of users) answers.push(await ask(user));
  return answers;
}

it("runs every kind of handler in its own call's context", async () => {
  const client = await textClient();
  expect(await askAll(async (user) => client.one(user))).toEqual([...users, ...users]);
  const down = async (user: string) => {
    let last = "";
    for await (const text of client.down(user)) {
      expect(text).toBe(user);
      last = text;
    }
    return last;
  };
  expect(await askAll(down)).toEqual([...users, ...users]);
  const up = async (user: string) => {
    const call = client.up();
    await call.write(user);
    await call.write("somebody else");
    call.end();
    return call.response;
  };
  expect(await askAll(up)).toEqual([...users, ...users]);
  const both = async (user: string) => {
    const call = client.both({ metadata: new Metadata({ user }) });
    const texts: string[] = [];
    await call.write("1");
    for await (const text of call) {
      texts.push(text);
      if (texts.length === 1) await call.write("2");
      else call.end();
    }
    return texts.join();
  };
  expect(await askAll(both)).toEqual([...users, ...users].map((user) => `1 ${user},2 ${user}`));
});

it("makes an interceptor's store visible to the handler and the observer", async () => {
  const ended: string[] = [];
  const entering: ServerInterceptor = {
    begin(call) {
      enter(call.metadata.get("user") ?? "");
      return { onEnd: () => ended.push(seen()) };
    },
  };
  const client = await textClient({ interceptors: [entering] });
  const ask = (user: string) => client.one("not me", { metadata: new Metadata({ user }) });
  expect(await askAll(ask)).toEqual([...users, ...users]);
  expect(ended.sort()).toEqual([...users, ...users].sort());
  const stream = async (user: string) => {
    const texts: string[] = [];
    const metadata = new Metadata({ user });
    for await (const text of client.down("not me", { metadata })) texts.push(text);
    return texts.join();
  };
  expect(await askAll(stream)).toEqual(
    [...users, ...users].map((user) => `${user},${user},${user}`),
  );
});

it("notifies a handler of cancellation in its own context", async () => {
  const server = new GrpcServer();
  const aborted: string[] = [];
  const hang = async (name: string, context: CallContext) => {
    await turn();
    enter(name);
    await new Promise<void>((resolve) => {
      context.signal.addEventListener("abort", () => {
        aborted.push(seen());
        resolve();
      });
    });
    return "";
  };
  server.addService(TextDefinition, { one: hang });
  const cancelled: string[] = [];
  server.addRawUnary("/test.Raw/Hang", (call, message, start, end) => {
    enter(message.toString("utf8", start, end));
    call.onCancel = () => cancelled.push(seen());
  });
  const channel = await connect(server);
  const client = createClient(TextDefinition, channel);
  const timeoutMs = 50;
  const calls = users.flatMap((user) => [
    client.one(user, { timeoutMs }),
    channel.rawUnary("/test.Raw/Hang", Buffer.from(user), { timeoutMs }),
  ]);
  for (const call of calls)
    await expect(call).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
  await expect.poll(() => [aborted.length, cancelled.length]).toEqual([3, 3]);
  expect([aborted.sort(), cancelled.sort()]).toEqual([users, users]);
});

it("runs a raw stream handler in its own context for every message", async () => {
  const server = new GrpcServer();
  const closed: string[] = [];
  const reply = (call: RawStreamCall) => {
    const text = Buffer.from(seen());
    call.write(text, 0, text.length);
  };
  server.addRawStream("/test.Text/Both", (call) => ({
    onMessage(message, start, end) {
      enter(message.toString("utf8", start, end));
      reply(call);
    },
    onHalfClose() {
      reply(call);
      call.end(Status.OK, "");
    },
    onCancel: () => closed.push(seen()),
    onDrain() {},
  }));
  const client = createClient(TextDefinition, await connect(server));
  const ask = async (user: string) => {
    const call = client.both();
    const texts: string[] = [];
    await call.write(user);
    for await (const text of call) {
      texts.push(text);
      if (texts.length === 1) await call.write("somebody else");
      if (texts.length === 2) call.end();
    }
    return texts.join();
  };
  expect(await askAll(ask)).toEqual([...users, ...users].map((user) => `${user},${user},${user}`));
  for (const user of users) {
    const call = client.both();
    await call.write(user);
    for await (const _ of call) break;
  }
  await expect.poll(() => closed).toEqual(users);
});
