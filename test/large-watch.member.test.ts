// Checks how each protocol delivers the events of a delete that is too large for a member to
// buffer.

import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { Client, prefix } from "../src/index.ts";
import { Portal } from "../src/portal.ts";
import { NativeClient } from "../src/rpc/native/native-client.ts";
import { maxWatchFrameBytes } from "../src/store/server/native/native-watches.ts";
import { WatchCursor } from "../src/wire/watch/watch-cursor.ts";
import { connect } from "./support/etcd-client.mjs";

const [count, valueBytes] = [18, 1024 * 1024];
const range = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0"), prevKv: true };
let portal: Portal;
let startRevision: number;

beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
  for (let i = 0; i < count; i++) await portal.client.put(`k/${i}`, Buffer.alloc(valueBytes, i));
  startRevision = (await portal.client.delete(prefix("k/"))).header.revision;
});

afterAll(() => portal.close());

const whole = Array(count).fill(valueBytes);

test("gRPC without fragments delivers one response", async () => {
  const client = connect(new URL(portal.endpoints[0] as string).host);
  onTestFinished(() => client.close());
  const stream = client.open("watch");
  stream.send({ requestUnion: { $case: "createRequest", value: { ...range, startRevision } } });
  await stream.next();
  const { events } = (await stream.next()) as { events: { prevKv: { value: Buffer } }[] };
  expect(events.map(({ prevKv }) => prevKv.value.length)).toEqual(whole);
  stream.cancel();
});

test("Portal's client delivers one batch", async () => {
  await using client = new Client({ endpoints: portal.endpoints });
  const watcher = client.watch(prefix("k/"), { prevKv: true, startRevision });
  const { value } = await watcher.batches().next();
  expect(value?.events.map(({ previous }) => previous?.value.length)).toEqual(whole);
});

test("the JSON gateway delivers one line", async () => {
  const request = {
    key: btoa("k/"),
    range_end: btoa("k0"),
    prev_kv: true,
    start_revision: startRevision,
  };
  const body = JSON.stringify({ create_request: request });
  const reply = await fetch(`${portal.endpoints[0]}/v3/watch`, { method: "POST", body });
  const chunks: Uint8Array[] = [];
  let lines = 0;
  for await (const chunk of reply.body as AsyncIterable<Uint8Array>) {
    chunks.push(chunk);
    lines += Buffer.from(chunk).toString("latin1").split("\n").length - 1;
    if (lines === 2) break;
  }
  const { result } = JSON.parse(Buffer.concat(chunks).toString().split("\n")[1] as string);
  const events: { prev_kv: { value: string } }[] = result.events;
  expect(events.map((event) => Buffer.byteLength(event.prev_kv.value, "base64"))).toEqual(whole);
});

test("the native protocol delivers frames of a bounded size", async () => {
  expect(count * valueBytes).toBeGreaterThan(maxWatchFrameBytes);
  const frames = vi.spyOn(WatchCursor.prototype, "accept");
  onTestFinished(() => frames.mockRestore());
  await using client = await NativeClient.connect({ address: portal.nativeEndpoints[0] as string });
  const sizes: unknown[] = [];
  for await (const { prevKv } of await client.watch("k/", { ...range, startRevision })) {
    if (sizes.push(prevKv?.value.length) === count) break;
  }
  expect(sizes).toEqual(whole);
  const flags = frames.mock.calls.map(([{ fragment }]) => fragment);
  expect([flags[0], flags.indexOf(false)]).toEqual([true, flags.length - 1]);
});
