// Tests that a write keeps its place on its connection while its token is being verified.

import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import { AuthGuard } from "../auth/auth-guard.ts";
import { WriteOrder } from "./write-order.ts";

function start() {
  const order = new WriteOrder();
  const tokens = new Map<unknown, Promise<void>>();
  const callers = {
    isUndecided: tokens.has.bind(tokens),
    whenDecided: tokens.get.bind(tokens),
    requireUser() {},
  };
  const guard = new AuthGuard(callers as never, order);
  const events: string[] = [];
  const send = (
    name: string,
    { rpc = "KV/Put", isNew = false, session = 1, onServe = () => {} } = {},
  ) => {
    const method = { path: `/etcdserverpb.${rpc}` } as never;
    const fail = () => events.push(`${name} failed`);
    const fields = { method, stream: { session }, cancelled: false, fail };
    const call = Object.setPrototypeOf(fields, ServerCallBase.prototype);
    let settle = (_?: Error) => {};
    const verify = () =>
      new Promise<void>((resolve, reject) => {
        settle = (error) => (error ? reject(error) : resolve());
      });
    if (isNew) tokens.set(call, verify());
    const handler = () => {
      onServe();
      events.push(name);
    };
    guard.wrapUnary(method, order.wrapUnary(method, handler))(call, Buffer.alloc(0), 0, 0);
    return {
      call,
      decide: (error?: Error) => setImmediate(settle(error)),
      cancel: () => Object.assign(call, { cancelled: true }).onCancel?.(),
    };
  };
  return { order, events, send };
}

test.each(["KV/Put", "KV/DeleteRange", "KV/Txn", "Lease/LeaseRevoke"])(
  "%s keeps its place, whichever token is verified first",
  async (rpc) => {
    const { events, send } = start();
    const a = send("a", { rpc, isNew: true });
    send("b", { rpc });
    await send("c", { rpc, isNew: true }).decide();
    const d = send("d", { rpc, isNew: true });
    send("e", { rpc });
    await a.decide();
    expect(events.join("")).toBe("abc");
    await d.decide();
    send("f", { rpc });
    expect(events.join("")).toBe("abcdef");
  },
);

test("reads and other connections neither wait nor hold up a write", () => {
  const { events, send } = start();
  send("held read", { rpc: "KV/Range", isNew: true });
  send("a");
  send("held write", { isNew: true });
  send("b", { rpc: "KV/Range" });
  send("c", { session: 2 });
  expect(events.join("")).toBe("abc");
});

test("failed and cancelled writes give up their places", async () => {
  const { events, send } = start();
  const a = send("a", { isNew: true });
  const b = send("b", { isNew: true });
  const c = send("c", { isNew: true, onServe: () => expect.fail("invalid token") });
  send("d").cancel();
  send("e");
  b.cancel();
  await Promise.all([a.decide(new Error("queue is full")), b.decide(), c.decide()]);
  expect(events).toEqual(["a failed", "c failed", "e"]);
});

test("a large transaction keeps its place from its token's verification to the end of its check", async () => {
  const { order, events, send } = start();
  const a = send("a", { isNew: true });
  const b = send("b", { isNew: true, onServe: (): void => void order.hold(b.call) });
  const c = send("c", { onServe: (): void => order.release(c.call) });
  send("d");
  await Promise.all([a.decide(), b.decide()]);
  expect(events.join("")).toBe("ab");
  order.release(b.call);
  expect(events.join("")).toBe("abcd");
});
