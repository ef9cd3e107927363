// Tests Gets that wait for a ReadIndex round. The test decides when the round completes.

import { expect, test } from "vitest";
import type { Connection } from "../../../io/net/network.ts";
import { Output, OutputHost } from "../../../io/net/output.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { NativeCall } from "../../../rpc/native/native-call.ts";
import { RequestView } from "../../../rpc/native/request-view.ts";
import { MessageType } from "../../../wire/generated/portal.ts";
import { anyCaller } from "../../api/testing/any-caller.ts";
import type { Reader } from "../../member/loop/read-rounds.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { GetQueue } from "./get-queue.ts";
import { type KvSession, NativeKv } from "./native-kv.ts";
import { field } from "./testing/raw-peer.ts";

const longValue = Buffer.concat([
  Buffer.from([0x0a, 1, 0x6b, 0x2a, 0x80, 0x80, 0x40]),
  Buffer.alloc(1 << 20),
]);

/** Opens a session whose client never reads its responses. */
function openClient() {
  const asked: (() => void)[] = [];
  const replica = {
    metrics: { ranges: { value: 0 } },
    canReadNow: () => false,
    readIndex: (reader: Reader) => asked.push(() => reader.onReadable()),
    store: { getCurrentText: () => longValue, currentRevision: 1, prefetcher: { isCold: false } },
    auth: { enabled: false },
  } as unknown as Replica;
  const kv = new NativeKv({ replica, callers: anyCaller, limits: undefined });
  const connection = { write: () => false } as unknown as Connection;
  const output = new Output(connection, new OutputHost(new ManualClock()));
  const state = { output, isClosed: false, counted: 0, answered: 0 };
  const owner = {
    get isClosed() {
      return state.isClosed;
    },
    targetOf: () => output,
    onAnswered: () => {
      state.counted--;
      state.answered++;
    },
  };
  const held = new GetQueue(output, (call) => kv.answer(call, session));
  const session: KvSession = {
    caller: { headers: [], peer: { address: "", secure: false, certificate: undefined } },
    isFull: false,
    enter: () => void state.counted++,
    onReadable: (call) => held.add(call),
  };
  const get = () => {
    const payload = field(1, "k");
    const view = new RequestView().read(payload, 0, payload.length);
    kv.get(new NativeCall(owner, MessageType.MsgGetReq, view), session);
  };
  const confirm = () => {
    for (const one of asked.splice(0)) one();
  };
  return { state, held, get, confirm };
}

test("releases a Get from the limits if its client disconnects before the ReadIndex round ends", () => {
  const { state, get, confirm } = openClient();
  get();
  expect(state.counted).toBe(1);
  state.isClosed = true;
  confirm();
  expect(state.counted).toBe(0);
});

test("does not buffer every value when one ReadIndex round releases thousands of Gets", () => {
  const { state, held, get, confirm } = openClient();
  for (let i = 0; i < 1000; i++) get();
  confirm();
  expect(state.output.pendingBytes).toBeLessThan(8 << 20);
  const first = state.answered;
  expect(first).toBeGreaterThan(0);
  state.output.onWritable();
  held.onDrained();
  expect(state.counted).toBeGreaterThan(900);
  state.isClosed = true;
  held.close();
  expect(state.counted).toBe(0);
});
