import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import type { Connection } from "./network.ts";
import { Output, OutputHost } from "./output.ts";

function outputOf(host: OutputHost, write: Connection["write"]): Output {
  return new Output({ write } as Connection, host);
}

function append(output: Output, bytes: Buffer): void {
  const at = output.reserve(bytes.length);
  output.length = at + bytes.copy(output.bytes, at);
}

test("short replies to a thousand connections reuse a few megabytes of buffers", async () => {
  const host = new OutputHost(new ManualClock());
  const used = new Set<ArrayBufferLike>();
  const outputs = Array.from({ length: 1_000 }, () =>
    outputOf(host, (bytes) => Boolean(used.add(bytes.buffer))),
  );
  for (let batch = 0; batch < 3; batch++) {
    for (const output of outputs) append(output, Buffer.alloc(100));
    await nextTurn();
  }
  expect([...used].reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(5 << 20);
});

test("a burst is written in pieces of up to 64 KiB", async () => {
  const lengths: number[] = [];
  const output = outputOf(
    new OutputHost(new ManualClock()),
    ({ length }) => lengths.push(length) > 0,
  );
  for (let index = 0; index < 100; index++) append(output, Buffer.alloc(1_000));
  await nextTurn();
  expect(lengths).toEqual([65_000, 35_000]);
});

test("a write in flight keeps its bytes while this and other outputs grow", async () => {
  const host = new OutputHost(new ManualClock());
  const received: Buffer[] = [];
  let inFlight: Uint8Array | undefined;
  const slow = outputOf(host, (bytes) => {
    inFlight = bytes;
    return false;
  });
  const other = outputOf(host, () => true);
  const sizes = [10, 4_086, 1, 5_000, 60_000, 3, 200_000, 4_096, 65_536];
  const sent = [...sizes, ...sizes].map((size, index) => Buffer.alloc(size, index + 1));
  const drain = () => {
    while (slow.writing) {
      received.push(Buffer.from(inFlight as Uint8Array));
      slow.onWritable();
    }
  };
  for (const [index, bytes] of sent.entries()) {
    append(slow, bytes);
    append(other, Buffer.alloc(bytes.length));
    await nextTurn();
    if (index % 5 === 4) drain();
  }
  drain();
  expect(Buffer.concat(received).equals(Buffer.concat(sent))).toBe(true);
});
