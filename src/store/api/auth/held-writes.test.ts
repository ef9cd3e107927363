// Tests that a write keeps its place on its connection while its token is being verified.

import { expect, onTestFinished, test } from "vitest";
import { CommandField } from "../../member/apply/command-field.ts";
import { MemberWorld, putCommand } from "../../member/testing/member-world.ts";
import { AuthGuard } from "./auth-guard.ts";

async function start() {
  const world = new MemberWorld();
  const replica = await world.open();
  onTestFinished(() => world.close());
  const pass = () => world.pass(50);
  const order = replica.writeQueues;
  const tokens = new Map<unknown, Promise<void>>();
  const callers = {
    isUndecided: tokens.has.bind(tokens),
    whenDecided: tokens.get.bind(tokens),
    requireUser() {},
    requireRoot() {},
  };
  const guard = new AuthGuard(callers as never, order);
  const events: string[] = [];
  const send = (
    name: string,
    { rpc = "KV/Put", isNew = false, address = "host:1", onServe = () => {} } = {},
  ) => {
    const method = { path: `/etcdserverpb.${rpc}` } as never;
    const fail = () => events.push(`${name} failed`);
    const reply = () => events.push(name);
    const call = { method, peer: { address }, cancelled: false, reply, fail };
    let settle = (_?: Error) => {};
    const verify = () =>
      new Promise<void>((resolve, reject) => {
        settle = (error) => (error ? reject(error) : resolve());
      });
    if (isNew) tokens.set(call, verify());
    const handler = () => {
      onServe();
      const [field, message] = putCommand(name, "");
      if (rpc === "KV/Range") reply();
      else if (rpc === "KV/Compact")
        replica.propose(CommandField.compaction, call, Buffer.of(8, 1), 0, 2);
      else replica.propose(field, call, message, 0, message.length);
    };
    guard.wrapUnary(method, handler)(call as never, Buffer.alloc(0), 0, 0);
    return {
      call,
      decide: (error?: Error) => {
        settle(error);
        return pass();
      },
      cancel: () => Object.assign(call, { cancelled: true }),
    };
  };
  return { order, events, send, pass };
}

test.each(["KV/Put", "KV/DeleteRange", "KV/Txn", "Lease/LeaseGrant", "Lease/LeaseRevoke"])(
  "%s keeps its place, whichever token is verified first",
  async (rpc) => {
    const { events, send, pass } = await start();
    const a = send("a", { rpc, isNew: true });
    send("b", { rpc });
    await send("c", { rpc, isNew: true }).decide();
    const d = send("d", { rpc, isNew: true });
    send("e", { rpc });
    await a.decide();
    expect(events.join("")).toBe("abc");
    await d.decide();
    send("f", { rpc });
    await pass();
    expect(events.join("")).toBe("abcdef");
  },
);

test("reads and other connections neither wait nor hold up a write", async () => {
  const { events, send, pass } = await start();
  send("held read", { rpc: "KV/Range", isNew: true });
  send("a");
  await pass();
  send("held write", { isNew: true });
  send("b", { rpc: "KV/Range" });
  send("c", { address: "host:2" });
  await pass();
  expect(events.join("")).toBe("abc");
});

test.each(["unix:", "127.0.0.1:0"])(
  "connections that share the address %s do not wait for each other",
  async (address) => {
    const { events, send, pass } = await start();
    send("held write", { address, isNew: true });
    send("a", { address });
    await pass();
    expect(events).toEqual(["a"]);
  },
);

test("a compaction does not wait for a held write", async () => {
  const { events, send, pass } = await start();
  send("held write", { isNew: true });
  send("a", { rpc: "KV/Compact" });
  await pass();
  expect(events).toEqual(["a"]);
});

test("failed and cancelled writes give up their places", async () => {
  const { events, send } = await start();
  const a = send("a", { isNew: true });
  const b = send("b", { isNew: true });
  const c = send("c", { isNew: true, onServe: () => expect.fail("invalid token") });
  send("d").cancel();
  send("e");
  b.cancel();
  await Promise.all([a.decide(new Error("queue is full")), b.decide(), c.decide()]);
  expect(events.sort()).toEqual(["a failed", "b failed", "c failed", "d failed", "e"]);
});

test("a large transaction keeps its place from its token's verification to the end of its check", async () => {
  const { order, events, send, pass } = await start();
  const a = send("a", { isNew: true });
  const b = send("b", { isNew: true, onServe: (): void => void order.hold(b.call) });
  send("c");
  send("d");
  await Promise.all([a.decide(), b.decide()]);
  expect(events.join("")).toBe("a");
  order.release(b.call);
  await pass();
  expect(events.join("")).toBe("abcd");
});
