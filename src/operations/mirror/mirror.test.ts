import { describe, expect, test } from "vitest";
import { batchesOf } from "../../base/collections/batches.ts";
import { Random } from "../../base/random.ts";
import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";
import { type Change, changeLimits } from "./change-writer.ts";
import { differences, type Pair } from "./compare-stores.ts";
import { readInBatches } from "./read-in-batches.ts";
import { onSide, retryTransient } from "./retry-transient.ts";

const put = (key: string, value = "", lease = 0n): Change & { kind: "put" } => ({
  kind: "put",
  key: Buffer.from(key),
  value: Buffer.from(value),
  lease,
});

describe("a batch", () => {
  async function keysOf(changes: readonly Change[], limits = changeLimits) {
    const batches: string[] = [];
    for await (const batch of batchesOf(changes, limits))
      batches.push(batch.map(({ key }) => key).join(""));
    return batches;
  }

  test("rejects a second change to the same key", async () => {
    const deletion: Change = { kind: "delete", key: Buffer.from("a") };
    expect(await keysOf([put("a"), put("b"), deletion, put("b")])).toEqual(["ab", "ab"]);
  });

  test("enforces the limits, except for its first change", async () => {
    const limits = { ...changeLimits, maxItems: 2, maxBytes: 1_000 };
    expect(await keysOf([put("a", "x".repeat(5_000)), put("b"), put("c")], limits)).toEqual([
      "a",
      "bc",
    ]);
    expect(await keysOf([put("a"), put("b", "x".repeat(990))], limits)).toEqual(["a", "b"]);
    expect(await keysOf([put("a"), put("c"), put("d")], limits)).toEqual(["ac", "d"]);
    expect(await keysOf([], limits)).toEqual([]);
  });
});

describe("differences", () => {
  async function* pairs(store: ReadonlyMap<string, Pair>): AsyncGenerator<Pair> {
    for (const name of [...store.keys()].sort()) yield store.get(name) as Pair;
  }

  test("make any store equal to any other", async () => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = new Random(seed);
      const store = () => {
        const map = new Map<string, Pair>();
        for (let i = random.below(12); i > 0; i--) {
          const pair = put(`k${random.below(15)}`, `v${random.below(2)}`, BigInt(random.below(2)));
          map.set(Buffer.from(pair.key).toString(), pair);
        }
        return map;
      };
      const [left, right] = [store(), store()];
      for await (const { change } of differences(pairs(left), pairs(right))) {
        const name = Buffer.from(change.key).toString();
        if (change.kind === "delete") right.delete(name);
        else right.set(name, change);
      }
      const plain = (map: Map<string, Pair>) =>
        [...map].map(([name, { value, lease }]) => [name, String(value), lease]).sort();
      expect(plain(right), `seed ${seed}`).toEqual(plain(left));
    }
  });
});

describe("readInBatches", () => {
  test("yields all items in order and limits the read-ahead", async () => {
    let read = 0;
    async function* numbers() {
      for (; read < 100; read++) yield read;
    }
    const seen: number[] = [];
    let largest = 0;
    for await (const some of readInBatches(numbers(), 10)) {
      largest = Math.max(largest, some.length);
      seen.push(...some);
      await new Promise((resolve) => setTimeout(resolve, 1));
      expect(read).toBeLessThanOrEqual(seen.length + 11);
    }
    expect(seen).toEqual(Array.from({ length: 100 }, (_, i) => i));
    expect(largest).toBe(10);
  });

  test("rethrows the source's error after the earlier items", async () => {
    async function* broken() {
      yield 1;
      throw new Error("broken");
    }
    const seen: number[] = [];
    const reading = (async () => {
      for await (const some of readInBatches(broken(), 10)) seen.push(...some);
    })();
    await expect(reading).rejects.toThrow("broken");
    expect(seen).toEqual([1]);
  });
});

describe("retryTransient", () => {
  const failing = (times: number, error: Error) => {
    let calls = 0;
    return () =>
      onSide("destination", async () => {
        calls += 1;
        if (calls <= times) throw error;
        return calls;
      });
  };

  test("retries until success, and reports the outage and the recovery once", async () => {
    const reports: string[] = [];
    const result = await retryTransient(failing(2, new PortalError(Status.UNAVAILABLE, "away")), {
      onUnavailable: (side, error) => reports.push(`${side}: ${error.message}`),
      onRecovered: (side) => reports.push(`${side} again`),
    });
    expect(result).toBe(3);
    expect(reports).toEqual(["destination: away", "destination again"]);
  });

  test("does not retry after a permanent error or an abort", async () => {
    const options = { onUnavailable: () => {}, onRecovered: () => {} };
    const denied = new PortalError(Status.PERMISSION_DENIED, "no");
    await expect(retryTransient(failing(1, denied), options)).rejects.toMatchObject({
      side: "destination",
      message: "destination: no",
    });
    const { signal } = { signal: AbortSignal.abort() };
    const away = new PortalError(Status.UNAVAILABLE, "away");
    await expect(retryTransient(failing(9, away), { ...options, signal })).rejects.toThrow("away");
  });
});
