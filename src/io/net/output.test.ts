import { expect, test } from "vitest";
import { systemClock } from "../time/clock.ts";
import type { Connection } from "./network.ts";
import { Output, OutputHost } from "./output.ts";

/** Writes each size in a callback of its own, all in one turn. Resolves to the socket's writes. */
async function writesFor(sizes: readonly number[], isBusy: boolean): Promise<number[]> {
  const writes: number[] = [];
  const connection = { write: (bytes: Uint8Array) => writes.push(bytes.length) > 0 };
  const output = new Output(connection as Connection, new OutputHost(systemClock));
  output.isBusy = () => isBusy;
  for (const size of sizes) {
    setImmediate(() => {
      output.length = output.reserve(size) + size;
    });
  }
  for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
  return writes;
}

test("a quiet connection writes after each callback", async () => {
  expect(await writesFor([100, 200, 300], false)).toEqual([100, 200, 300]);
});

test("a busy connection combines the writes of one turn, up to a limit", async () => {
  expect(await writesFor([100, 200, 300], true)).toEqual([600]);
  expect(await writesFor([1_000, 1_000, 1_000, 5], true)).toEqual([3_000, 5]);
});
