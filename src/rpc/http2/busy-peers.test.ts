// Tests that the behaviour of busy but legitimate peers is allowed and cheap.

import { expect, it } from "vitest";
import { FrameType } from "./frames.ts";
import { RawPeer, Recorder, uint32 } from "./testing/raw-peer.ts";
import { ErrorCode } from "./types.ts";

it("acknowledges bandwidth-probing PINGs with the next output or after a millisecond", async () => {
  const peer = new RawPeer();
  for (let id = 1; id < 40; id += 2) {
    peer.request(id, true);
    await peer.settle();
    peer.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
    await peer.settle();
  }
  expect(peer.ofType(FrameType.PING)).toHaveLength(19);
  peer.clock.advance(1);
  await peer.settle();
  expect(peer.ofType(FrameType.PING)).toHaveLength(20);
});

it("lets a client cancel all its long-lived calls at once, and closes on its GOAWAY with an error", async () => {
  const peer = new RawPeer({ http2: { resetsPerSecondMax: 10 }, onStream: () => new Recorder() });
  for (let id = 1; id < 200; id += 2) peer.request(id, false);
  await peer.settle();
  peer.clock.advance(1_000);
  for (let id = 3; id < 200; id += 2)
    peer.frame(FrameType.RST_STREAM, 0, id, uint32(ErrorCode.CANCEL));
  await peer.settle();
  expect([peer.goAwayCode, peer.session.activeStreams]).toEqual([-1, 1]);
  peer.frame(FrameType.GOAWAY, 0, 0, Buffer.concat([uint32(0), uint32(ErrorCode.INTERNAL_ERROR)]));
  await peer.settle();
  expect([peer.closed, peer.session.activeStreams]).toEqual([true, 0]);
});
