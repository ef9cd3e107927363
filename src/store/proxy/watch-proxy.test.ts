// Tests the proxy's watches against a scripted cluster.

import { expect, test } from "vitest";
import { Status } from "../../base/status.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import type { ClientCallListener } from "../../rpc/grpc/client-types.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { type DeepPartial, WatchRequest, WatchResponse } from "../../wire/generated/rpc.ts";
import { FakeStreamCall, settle } from "../api/testing/fake-stream-call.ts";
import type { Upstream } from "./upstream.ts";
import { stallMs } from "./watch-client-stream.ts";
import { WatchProxy, type WatchProxyOptions } from "./watch-proxy.ts";

function open(options: WatchProxyOptions = {}) {
  const clock = new ManualClock();
  const upstreams: { listener: ClientCallListener; isPaused: boolean }[] = [];
  const stream = (_: string, listener: ClientCallListener) => {
    const state = { listener, isPaused: false };
    upstreams.push(state);
    const pause = (isPaused: boolean) => () => Object.assign(state, { isPaused });
    return { write() {}, cancel() {}, pause: pause(true), resume: pause(false) };
  };
  const upstream = { clock, stream } as unknown as Upstream;
  const proxy = new WatchProxy(options, { upstream, namespace: undefined });
  /** Delivers a response on the newest upstream stream. */
  const answer = (response: DeepPartial<WatchResponse>) => {
    const bytes = Buffer.from(WatchResponse.encode(WatchResponse.fromPartial(response)).finish());
    upstreams.at(-1)?.listener.onMessage(bytes, 0, bytes.length, false);
  };
  const connect = () => {
    const call = new FakeStreamCall();
    const stream = proxy.open(call);
    const send = (requestUnion: NonNullable<DeepPartial<WatchRequest>["requestUnion"]>) => {
      const bytes = Buffer.from(
        WatchRequest.encode(WatchRequest.fromPartial({ requestUnion })).finish(),
      );
      stream.onMessage(bytes, 0, bytes.length);
    };
    const ids = () => call.messages.map((message) => WatchResponse.decode(message).watchId);
    return { call, stream, send, ids };
  };
  return { clock, upstreams, answer, connect };
}

const key = Buffer.from("k");
const header = { revision: 100 };
const events = [{ kv: { key, modRevision: 101, value: Buffer.alloc(1 << 20) } }];

test("the response to another client's progress request does not overtake a new watch's history", () => {
  const { answer, connect } = open();
  const [first, second] = [connect(), connect()];
  first.send({ $case: "createRequest", value: { key } });
  answer({ header, created: true });
  first.send({ $case: "progressRequest", value: {} });
  second.send({ $case: "createRequest", value: { key, startRevision: 5 } });
  second.send({ $case: "progressRequest", value: {} });
  answer({ header, watchId: -1 });
  expect([first.ids(), second.ids()]).toEqual([[0, -1], []]);
  answer({ header, watchId: 1, created: true });
  answer({ header, watchId: 1, events: [{ kv: { key, modRevision: 5 } }] });
  answer({ header, watchId: -1 });
  expect(second.ids()).toEqual([0, 0, -1]);
});

test("a large revision is read at the client's pace, and an interruption ends the client's stream", async () => {
  const { upstreams, answer, connect } = open();
  const { call, stream, send } = connect();
  call.stalled = true;
  send({ $case: "createRequest", value: { key, fragment: true } });
  for (const _ of ["shared", "dedicated"]) {
    answer({ header, created: true });
    for (let i = 0; i < 17; i++) answer({ header, events, fragment: true });
    await settle();
  }
  expect(upstreams.map(({ isPaused }) => isPaused)).toEqual([false, true]);
  call.bufferedBytes = 0;
  stream.onDrain();
  await settle();
  expect(upstreams[1]?.isPaused).toBe(false);
  upstreams[1]?.listener.onEnd(Status.UNAVAILABLE, "connection lost", new Metadata());
  expect(call.status?.code).toBe(Status.UNAVAILABLE);
});

test("a burst below 16 MiB is not fetched again, because a compaction may have followed it", async () => {
  const { upstreams, answer, connect } = open();
  const { call, send, ids } = connect();
  call.stalled = true;
  send({ $case: "createRequest", value: { key } });
  answer({ header, created: true });
  for (let i = 1; i <= 15; i++) answer({ header, events, fragment: i < 15 });
  answer({ header, events: [{ kv: { key, modRevision: 102 } }] });
  await settle();
  expect([ids(), upstreams.length]).toEqual([[0, 0, 0], 1]);
});

test("a stalled client gives up the memory of its large response when another client needs it", async () => {
  const { clock, answer, connect } = open({ maxJoinedBytes: 2_500_000 });
  const fetchLarge = async () => {
    const { call, send } = connect();
    send({ $case: "createRequest", value: { key } });
    answer({ header, created: true });
    for (let i = 0; i < 16; i++) answer({ header, events, fragment: true });
    await settle();
    // The dedicated session's response is short to keep the test quick, but counts as large until it is read.
    answer({ header, created: true });
    for (const fragment of [true, false]) answer({ header, events, fragment });
    call.bufferedBytes = 20 << 20;
    await settle();
    return call;
  };
  const [stalled, slow] = [await fetchLarge(), await fetchLarge()];
  expect((await fetchLarge()).status?.code).toBe(Status.UNAVAILABLE);
  clock.advance(stallMs);
  slow.bufferedBytes -= 1000;
  const retry = await fetchLarge();
  expect([retry.status, retry.messages.length]).toEqual([undefined, 2]);
  expect([stalled.status?.code, slow.status]).toEqual([Status.INTERNAL, undefined]);
});

test("a watch that the cluster refuses to resume ends the stream, so that the client can renew its token", () => {
  const { clock, upstreams, answer, connect } = open();
  const { call, send } = connect();
  send({ $case: "createRequest", value: { key } });
  answer({ header, created: true });
  upstreams[0]?.listener.onEnd(Status.UNAVAILABLE, "connection lost", new Metadata());
  clock.advance(1000);
  answer({ watchId: -1, created: true, canceled: true, cancelReason: "invalid auth token" });
  expect(call.status).toEqual({
    code: Status.UNAVAILABLE,
    message: expect.stringContaining("invalid auth token"),
  });
});
