import fc from "fast-check";
import { expect, test } from "vitest";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { FrameReader } from "./frame-reader.ts";

const maxPayloadBytes = 1000;

function frame(type: number, payload: Uint8Array): Buffer {
  const header = Buffer.alloc(8);
  header.writeUInt32BE(type, 0);
  header.writeUInt32BE(payload.length, 4);
  return Buffer.concat([header, payload]);
}

/** Feeds `bytes` to the reader in chunks of the given lengths, and returns its results. */
function readAll(reader: FrameReader, bytes: Buffer, cuts: readonly number[]): string[] {
  const found: string[] = [];
  let at = 0;
  for (const cut of [...cuts, bytes.length]) {
    const end = Math.min(bytes.length, at + cut);
    reader.push(bytes.subarray(at, end));
    at = end;
    for (let one = reader.next(); one !== "nothing"; one = reader.next()) {
      const payload =
        one === "frame" ? reader.source.toString("hex", reader.start, reader.end) : one;
      found.push(`${reader.type}:${payload}`);
    }
  }
  return found;
}

test("finds the same frames for any chunk boundaries, and skips oversized frames", () => {
  const frames = fc.array(
    fc.record({ type: fc.nat(200), payload: fc.uint8Array({ maxLength: maxPayloadBytes + 200 }) }),
    { maxLength: 12 },
  );
  fc.assert(
    fc.property(frames, fc.array(fc.nat(700), { maxLength: 60 }), (sent, cuts) => {
      const budget = new ByteBudget(1_000_000);
      const reader = new FrameReader(maxPayloadBytes, budget);
      const bytes = Buffer.concat(sent.map(({ type, payload }) => frame(type, payload)));
      const expected = sent.map(({ type, payload }) => {
        const isTooLong = payload.length > maxPayloadBytes;
        return `${type}:${isTooLong ? "too long" : Buffer.from(payload).toString("hex")}`;
      });
      expect(readAll(reader, bytes, cuts)).toEqual(expected);
      expect(reader.isMidFrame).toBe(false);
      expect(budget.usedBytes).toBe(0);
    }),
  );
});

test("allocates memory for received bytes, not for the declared length", () => {
  const budget = new ByteBudget(100_000);
  const reader = new FrameReader(2_000_000, budget);
  const promise = frame(0, Buffer.alloc(0));
  promise.writeUInt32BE(2_000_000, 4);
  expect(readAll(reader, promise, [3])).toEqual([]);
  expect(readAll(reader, Buffer.alloc(30_000), [])).toEqual([]);
  expect(budget.usedBytes).toBeLessThan(60_000);
  expect(readAll(reader, Buffer.alloc(90_000), [])).toEqual(["0:no memory"]);
  reader.release();
  expect(budget.usedBytes).toBe(0);
});

test("reads short frames while the shared budget is exhausted", () => {
  const budget = new ByteBudget(100_000);
  budget.tryAcquire(100_000);
  const reader = new FrameReader(2_000_000, budget);
  const short = frame(0, Buffer.alloc(10_000, 1));
  expect(readAll(reader, short, [3, 6000])).toEqual([`0:${"01".repeat(10_000)}`]);
  expect(readAll(reader, frame(0, Buffer.alloc(100_000)), [60_000])).toContain("0:no memory");
});
