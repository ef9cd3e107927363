// Runs NativeClient in simulated time against scripted members that refuse requests or answer late.

import { expect, onTestFinished, test } from "vitest";
import { Random } from "../../src/base/random.ts";
import { noopHandler } from "../../src/io/net/network.ts";
import { exchanges } from "../../src/rpc/native/exchanges.ts";
import { NativeClient } from "../../src/rpc/native/native-client.ts";
import { outOfService } from "../../src/wire/errors.ts";
import { AnyReply, ErrorResponse, MessageType } from "../../src/wire/generated/portal.ts";
import { EventQueue } from "../world/event-queue.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { Turns } from "../world/turns.ts";
import { replaceGlobals } from "./process-globals.ts";
import { Socket } from "./socket.ts";

/** Decides how a member treats a request. A number is the delay until it is executed and answered. */
type Script = (host: string, key: string, nowMs: number) => number | "refuse" | "close";

const never = 1e9;
const refusal = { message: outOfService.message, notExecuted: true };

async function start(address: string, script: Script, options = {}) {
  const [queue, turns, random] = [new EventQueue(), new Turns(), new Random(1)];
  const life = new ProcessLife();
  const written: string[] = [];
  let current: Script = () => 0;
  const answer = (socket: Socket, host: string, type: number, payload: Buffer) => {
    const send = (replyType: number, body: Uint8Array) =>
      socket.write(Buffer.from([0, 0, 0, replyType, 0, 0, 0, body.length, ...body]));
    const exchange = Object.values(exchanges).find((one) => one.type === type);
    const request = exchange?.requests.decode(payload) as { key?: Buffer; requestId: bigint };
    const { key = "", requestId } = request;
    const action = current(host, String(key), queue.nowMs);
    if (action === "close") return socket.destroy();
    const error = ErrorResponse.fromPartial({ ...outOfService, requestId });
    if (action === "refuse")
      return void send(MessageType.MsgErrorRsp, ErrorResponse.encode(error).finish());
    queue.schedule(action, () => {
      if (type === MessageType.MsgSetReq) written.push(String(key));
      send(type + 1, AnyReply.encode(AnyReply.fromPartial({ requestId })).finish());
    });
  };
  const connect = async ({ host = "" }: { host?: string | undefined }) => {
    const clientEnd = new Socket(life, queue, random);
    const socket = clientEnd.connect(life);
    let input = Buffer.alloc(0);
    const onData = (chunk: Buffer) => {
      input = Buffer.concat([input, chunk]);
      while (input.length >= 8 && input.length >= 8 + input.readUInt32BE(4)) {
        const end = 8 + input.readUInt32BE(4);
        answer(socket, host, input.readUInt32BE(0), input.subarray(8, end));
        input = input.subarray(end);
      }
    };
    socket.handler = { ...noopHandler, onData };
    return clientEnd;
  };
  const clock = new MemberClock(queue, life, { offsetMs: 0, wallOffsetMs: 0 });
  onTestFinished(replaceGlobals(clock, random, connect, { count: 0 }));
  turns.install();
  onTestFinished(() => turns.restore());
  const run = async <Result>(work: Promise<Result>) => {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    do await turns.settle();
    while (!isDone && queue.runNext(60_000));
    expect(isDone).toBe(true);
    return work;
  };
  const client = await run(NativeClient.connect({ address, ...options }));
  current = script;
  const pass = (ms: number) => run(new Promise<void>((resolve) => queue.schedule(ms, resolve)));
  return { client, run, pass, written, queue };
}

test.each(["a", "a,b"])(
  "repeats refused requests at %s, with the writes in order",
  async (address) => {
    const script: Script = (host, _, nowMs) => (host === "a" && nowMs < 3000 ? "refuse" : 0);
    const { client, run, pass, written } = await start(address, script);
    const calls: Promise<unknown>[] = [client.get("key"), client.watch("key")];
    const keys = Array.from({ length: 200 }, (_, at) => String(100 + at));
    const reused = Buffer.alloc(3);
    for (const [at, key] of keys.entries()) {
      calls.push(client.set(reused.fill(key), ""));
      await pass(at < 50 ? 0.3 : 25);
    }
    await run(Promise.all(calls));
    expect(written).toEqual(keys);
  },
);

test("a refused write waits for an earlier write in flight, and a read does not", async () => {
  const script: Script = (host, key) => (host === "b" ? 0 : key === "1" ? 3000 : "refuse");
  const { client, run, written } = await start("a,b", script);
  const writes = Promise.all([client.set("1", ""), client.set("2", "")]);
  await run(client.get("key"));
  expect(written).toEqual([]);
  await run(writes);
  expect(written).toEqual(["1", "2"]);
});

test("does not repeat a write after the member has accepted a later one", async () => {
  const script: Script = (_, key, nowMs) => (key === "1" && nowMs < 10 ? "refuse" : 500);
  const { client, run, written } = await start("a", script);
  const writes = Promise.all([client.set("1", ""), client.set("2", "")]);
  await expect(run(writes)).rejects.toMatchObject(refusal);
  expect(written).toEqual(["2"]);
});

test.each([
  [{ timeoutMs: 20_000 }, 20_000],
  [{}, 7000],
])("with %o, reports a lasting refusal after %i ms", async (options, limitMs) => {
  const { client, run, queue } = await start("a,b", () => "refuse", options);
  await expect(run(client.set("1", ""))).rejects.toMatchObject(refusal);
  expect(queue.nowMs).toBeCloseTo(limitMs, -2);
  await expect(run(NativeClient.connect("a,b"))).rejects.toMatchObject(refusal);
});

test("returns to a member that serves again while the other one is dead", async () => {
  const script: Script = (host, _, nowMs) => (host === "b" ? never : nowMs < 3000 ? "refuse" : 0);
  const { client, run, written } = await start("a,b", script);
  await run(client.set("1", ""));
  expect(written).toEqual(["1"]);
});

test("closing ends the repetition", async () => {
  const { client, run, pass, queue } = await start("a", () => "refuse");
  const write = client.set("1", "").catch((error: unknown) => error);
  await pass(500);
  await run(client.close());
  expect(await run(write)).toMatchObject(refusal);
  expect(queue.nowMs).toBeLessThan(600);
});

test("a write on a member that was left waits until its time limit", async () => {
  const script: Script = (host) => (host === "a" ? 15_000 : 0);
  const { client, run, written } = await start("a,b", script, { timeoutMs: 20_000 });
  await run(client.set("1", ""));
  expect(written).toEqual(["1"]);
});

test("without a time limit, a write on a dead member still ends", async () => {
  const { client, run } = await start("a,b", (host) => (host === "a" ? never : 0));
  await expect(run(client.set("1", ""))).rejects.toThrow("stopped responding");
});

test.each<[string, Script]>([
  [
    "the new connection is lost",
    (host, key) => (host === "a" ? 4000 : key === "key" ? "close" : 0),
  ],
  ["the old member is given up", (host, key) => (host === "a" ? never : key === "key" ? 9000 : 0)],
  ["the search takes long", (host, key) => (host === "a" ? never : key === "key" ? 0 : 6500)],
])("a read survives a move if %s", async (_, script) => {
  const { client, run } = await start("a,b", script);
  expect(await run(client.get("key"))).toBeUndefined();
});
