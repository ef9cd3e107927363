import { expect, test } from "vitest";
import { Flag, FrameType } from "./frames.ts";
import { makeFrame, RawPeer, replyAtEnd, uint32 } from "./testing/raw-peer.ts";
import { ErrorCode, type Http2Stream } from "./types.ts";

const enhanceYourCalm = ErrorCode.ENHANCE_YOUR_CALM;
const noBytes = Buffer.alloc(0);

/** Sends up to `count` frames from `make` in batches, and stops when the server sends GOAWAY. */
async function flood(peer: RawPeer, count: number, make: (i: number) => Buffer): Promise<void> {
  for (let i = 0; i < count && peer.goAwayCode < 0; i += 1_000) {
    const frames: Buffer[] = [];
    for (let j = i; j < Math.min(count, i + 1_000); j++) frames.push(make(j));
    peer.raw(Buffer.concat(frames));
    await peer.settle();
  }
  await peer.settle();
}

test.each([
  ["SETTINGS", 1_000, () => makeFrame(FrameType.SETTINGS, 0, 0, noBytes)],
  ["PING", 100_000, () => makeFrame(FrameType.PING, 0, 0, Buffer.alloc(8))],
  ["PRIORITY", 10_000, () => makeFrame(FrameType.PRIORITY, 0, 1, Buffer.alloc(5))],
  ["unknown frames", 10_000, () => makeFrame(77, 0, 0, noBytes)],
  ["WINDOW_UPDATE", 100_000, () => makeFrame(FrameType.WINDOW_UPDATE, 0, 0, uint32(1))],
])("a flood of %s ends with ENHANCE_YOUR_CALM", async (_name, count, make) => {
  const peer = new RawPeer();
  await flood(peer, count, make);
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
  expect(peer.closed).toBe(true);
  expect(peer.session.bufferedBytes).toBe(0);
});

test("a flood of empty DATA ends with ENHANCE_YOUR_CALM, padded or not", async () => {
  for (const [flags, payload] of [
    [0, noBytes],
    [Flag.PADDED, Buffer.from([3, 0, 0, 0])],
  ] as const) {
    const peer = new RawPeer();
    peer.request(1, false);
    await flood(peer, 5_000, () => makeFrame(FrameType.DATA, flags, 1, payload));
    expect(peer.goAwayCode).toBe(enhanceYourCalm);
  }
});

test("rapid reset: immediately reset requests cause ENHANCE_YOUR_CALM", async () => {
  let open = 0;
  const peer = new RawPeer({
    onStream: (stream) => {
      open++;
      const recorder = replyAtEnd(stream);
      recorder.onEnded = () => open--;
      return recorder;
    },
  });
  peer.request(1, false);
  const block = peer.encoder.encode([":method", "POST", ":scheme", "http", ":path", "/"]);
  const bytes = Buffer.from(block.bytes.subarray(0, block.length));
  await flood(peer, 20_000, (i) => {
    const id = 3 + i * 2;
    return Buffer.concat([
      makeFrame(FrameType.HEADERS, Flag.END_HEADERS, id, bytes),
      makeFrame(FrameType.RST_STREAM, 0, id, uint32(ErrorCode.CANCEL)),
    ]);
  });
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
  expect(open).toBe(0);
});

test("MadeYouReset: resets that the peer provokes count towards its limit", async () => {
  const peer = new RawPeer();
  const block = peer.encoder.encode([":method", "POST", ":scheme", "http", ":path", "/"]);
  const bytes = Buffer.from(block.bytes.subarray(0, block.length));
  await flood(peer, 20_000, (i) => {
    const id = 1 + i * 2;
    return Buffer.concat([
      makeFrame(FrameType.HEADERS, Flag.END_HEADERS, id, bytes),
      makeFrame(FrameType.WINDOW_UPDATE, 0, id, uint32(0)),
    ]);
  });
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
});

test("each completed request allows one additional reset", async () => {
  const peer = new RawPeer({ http2: { resetsPerSecondMax: 10 } });
  for (let i = 0; i < 100; i++) peer.request(1 + i * 2, true);
  for (let i = 100; i < 200; i++) {
    peer.request(1 + i * 2, false);
    peer.frame(FrameType.RST_STREAM, 0, 1 + i * 2, uint32(ErrorCode.CANCEL));
  }
  await peer.settle();
  expect(peer.goAwayCode).toBe(-1);
});

test("CONTINUATION flood: too many frames or bytes cause ENHANCE_YOUR_CALM", async () => {
  for (const [count, bytes] of [
    [200, 0],
    [40, 16_384],
  ] as const) {
    const peer = new RawPeer();
    peer.frame(FrameType.HEADERS, 0, 1, noBytes);
    for (let i = 0; i < count; i++) {
      peer.frame(FrameType.CONTINUATION, 0, 1, Buffer.alloc(bytes));
    }
    await peer.settle();
    expect(peer.goAwayCode).toBe(enhanceYourCalm);
  }
});

test("HPACK bomb: a block that expands to megabytes ends the connection", async () => {
  const peer = new RawPeer();
  peer.request(1, true, ["x", "y".repeat(400)]);
  const bomb = Buffer.alloc(16_000, 0xbe);
  peer.frame(FrameType.HEADERS, Flag.END_HEADERS | Flag.END_STREAM, 3, bomb);
  await peer.settle();
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
});

test("an oversized header list gets status 431, and the connection stays open", async () => {
  const peer = new RawPeer({ http2: { headerListBytesMax: 1_000 } });
  const path = [":method", "POST", ":scheme", "http", ":path", "/"];
  peer.request(1, true, [...path, "x", "y".repeat(1_500)]);
  peer.request(3, true);
  await peer.settle();
  expect(peer.goAwayCode).toBe(-1);
  expect(peer.ofType(FrameType.HEADERS).map((frame) => frame.streamId)).toEqual([1, 3, 3]);
});

test("large header lists share a budget while their streams are open, and small ones are exempt", async () => {
  const served: number[] = [];
  const peer = new RawPeer({
    http2: { totalBytesMax: 50_000 },
    onStream: (stream) => {
      served.push(stream.id);
      return replyAtEnd(stream);
    },
  });
  const long = [":method", "POST", ":scheme", "http", ":path", "/", "x", "y".repeat(10_000)];
  for (const id of [1, 3, 5]) peer.request(id, false, long);
  peer.request(7, false);
  peer.frame(FrameType.DATA, Flag.END_STREAM, 1, noBytes);
  peer.request(9, false, long);
  await peer.settle();
  expect(served).toEqual([1, 3, 7, 9]);
  peer.frame(FrameType.HEADERS, 0, 11, Buffer.alloc(10_000));
  await peer.settle();
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
  expect(peer.host.headerBytes).toBe(0);
});

test("an incomplete header block counts against the budget until its connection closes", async () => {
  const peer = new RawPeer();
  peer.frame(FrameType.HEADERS, 0, 1, Buffer.alloc(10_000));
  await peer.settle();
  expect(peer.host.headerBytes).toBe(10_000);
  peer.connection.destroy();
  await peer.settle();
  expect(peer.host.headerBytes).toBe(0);
});

test("stops reading from a peer that does not read PING acknowledgements, and then disconnects it", async () => {
  const peer = new RawPeer({ capacityBytes: 1_000, http2: { pingsPerSecondMax: 1e9 } });
  peer.connection.pause();
  const pings = Buffer.concat(
    Array.from({ length: 4_000 }, () => makeFrame(FrameType.PING, 0, 0, Buffer.alloc(8))),
  );
  for (let i = 0; i < 100; i++) {
    peer.raw(pings);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(peer.session.bufferedBytes).toBeLessThan(2 << 20);
  peer.clock.advance(62_000);
  await peer.settle();
  expect(peer.session.closed).toBe(true);
});

test("slow readers: over the memory limit, new streams are refused and stalled streams are reset", async () => {
  const big = Buffer.alloc(1 << 20);
  const streams: Http2Stream[] = [];
  const peer = new RawPeer({
    http2: { sessionBytesMax: 3 << 20 },
    onStream: (stream) => {
      streams.push(stream);
      return replyAtEnd(stream, big);
    },
  });
  for (let i = 0; i < 10; i++) {
    peer.request(1 + 2 * i, true);
    await peer.settle();
  }
  const refused = peer.ofType(FrameType.RST_STREAM);
  expect(streams.length).toBe(4);
  expect(refused.length).toBe(6);
  expect(peer.session.bufferedBytes).toBeLessThan(5 << 20);
  peer.clock.advance(15_000);
  await peer.settle();
  expect(peer.session.bufferedBytes).toBe(0);
  expect(peer.session.closed).toBe(false);
});

test("a window opened byte by byte ends with ENHANCE_YOUR_CALM", async () => {
  const peer = new RawPeer({ onStream: (stream) => replyAtEnd(stream, Buffer.alloc(1 << 20)) });
  const settings = Buffer.alloc(6);
  settings.writeUInt16BE(4, 0);
  peer.frame(FrameType.SETTINGS, 0, 0, settings);
  peer.request(1, true);
  await flood(peer, 60_000, () => makeFrame(FrameType.WINDOW_UPDATE, 0, 1, uint32(1)));
  expect(peer.goAwayCode).toBe(enhanceYourCalm);
});

test("times out an incomplete preface, SETTINGS frame or header block", async () => {
  const silent = new RawPeer({ greet: false });
  silent.clock.advance(12_000);
  await silent.settle();
  expect(silent.session.closed).toBe(true);
  const half = new RawPeer();
  half.frame(FrameType.HEADERS, 0, 1, Buffer.from([0x82]));
  await half.settle();
  half.clock.advance(5_000);
  expect(half.session.closed).toBe(false);
  half.clock.advance(12_000);
  await half.settle();
  expect(half.goAwayCode).toBe(enhanceYourCalm);
});
