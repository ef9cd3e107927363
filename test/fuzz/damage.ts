// Seeded mutations for the fuzz tests of stored data, and the checks that those tests share.

import { onTestFinished } from "vitest";
import { Random } from "../../src/base/random.ts";
import { fuzzing } from "./runs.ts";

const maxAllocationBytes = 8 * 1024 * 1024;
const edgeBytes = [0, 1, 2, 0x7f, 0x80, 0xff];
/** Varints and big-endian numbers that are large enough to exhaust time or memory if trusted. */
const largeNumbers = [
  Buffer.of(0xff, 0xff, 0xff, 0xff, 0x07),
  Buffer.of(0x7f, 0xff, 0xff, 0xff),
  Buffer.alloc(9, 0xff),
  Buffer.alloc(200, 0xff),
];
const oddValues = [
  ...[null, true, [], {}, [null], ["1-0"], { length: 2 ** 32 - 1 }],
  ...[-1, 0, 1, 0.5, 2 ** 31, 2 ** 32, 2 ** 53 - 1, 1e300],
  ...["", "7", "../../outside", "/outside", "999999999999999-0", "\u001b[2J", "A".repeat(4000)],
];

/**
 * Calls `attempt` with one generator per seed, and names the seed if it throws. An allocation of a
 * huge Buffer throws meanwhile.
 */
export async function forSeeds(runs: number, attempt: (random: Random) => Promise<void>) {
  limitAllocations();
  const { seed: first = 1, numRuns = runs } = fuzzing(runs);
  for (let seed = first; seed < first + numRuns; seed++) {
    await attempt(new Random(seed)).catch((cause: unknown) => {
      throw new Error(`PORTAL_FUZZ_SEED=${seed} PORTAL_FUZZ_RUNS=1 fails: ${cause}`, { cause });
    });
  }
}

function limitAllocations(): void {
  for (const name of ["alloc", "allocUnsafe", "allocUnsafeSlow"] as const) {
    const original = Buffer[name] as (...args: unknown[]) => Buffer<ArrayBuffer>;
    const sizes: number[] = [];
    Buffer[name] = (size: number, ...rest: unknown[]) => {
      if (size <= maxAllocationBytes) return original(size, ...rest);
      sizes.push(size);
      throw new Error(`${size} bytes were requested`);
    };
    onTestFinished(() => {
      Buffer[name] = original;
      // The code under test may have turned the error above into a clear one.
      if (sizes.length > 0) throw new Error(`Buffer.${name} was called for ${sizes} bytes`);
    });
  }
}

/** Overwrites a few bytes in place. It prefers both ends, where lengths and counts are stored. */
export function overwrite(random: Random, bytes: Buffer): Buffer {
  for (let left = random.between(1, 2); left > 0 && bytes.length > 0; left--) {
    const near = random.below(Math.min(bytes.length, 16));
    const at = random.pick([near, bytes.length - 1 - near, random.below(bytes.length)]);
    const [byte, step] = [bytes[at] as number, random.pick([-1, 1, 2])];
    if (random.chance(0.25)) random.pick(largeNumbers).copy(bytes, at);
    else bytes[at] = random.pick([random.pick(edgeBytes), byte + step, random.below(256)]);
  }
  return bytes;
}

/** Returns a damaged copy, which may have another length. */
export function damageBytes(random: Random, bytes: Buffer): Buffer {
  const at = random.below(bytes.length + 1);
  if (random.chance(0.7)) return overwrite(random, Buffer.from(bytes));
  if (random.chance(0.5)) return bytes.subarray(0, at);
  return Buffer.concat([bytes.subarray(0, at), random.pick(largeNumbers), bytes.subarray(at)]);
}

/** Returns a copy of a JSON value in which one part is replaced, removed or repeated. */
export function damageJson(random: Random, value: unknown): unknown {
  if (typeof value === "number" && random.chance(0.5)) return value + random.pick([-1, 1, 8]);
  const names = typeof value === "object" && value !== null ? Object.keys(value) : [];
  if (names.length === 0 || random.chance(0.05)) return random.pick<unknown>(oddValues);
  const copy = structuredClone(value) as Record<string, unknown>;
  const name = random.pick(names);
  if (Array.isArray(copy) && random.chance(0.2)) return random.shuffle([...copy, copy[name]]);
  copy[name] = random.chance(0.05) ? undefined : damageJson(random, copy[name]);
  return copy;
}
