// The load generator of store.mjs. Key n is a bijective hash of n, so the keys are distinct and
// need not be stored. Every response is verified.

import assert from "node:assert/strict";
import { allKeys, Client, op } from "../dist/src/index.js";
import { cpuSeconds, memoryMegabytes } from "./process-stats.mjs";
import { randomReads } from "./random-reads.mjs";
import { median } from "./report.mjs";

const value = Buffer.alloc(Number(process.env.VALUE_BYTES ?? 100), "value");
export const liveBytesPerKey = 12 + value.length;

export class StoreLoad {
  #client;

  constructor(server) {
    this.server = server;
    this.#client = new Client({ endpoints: [server.endpoint], timeoutMs: 600_000 });
  }

  async put(from, to) {
    let revision = 0;
    const figures = await this.#measure((to - from) / 100, 8, 100, async (at) => {
      const puts = Array.from({ length: 100 }, (_, one) =>
        op.put(keyOf(from + at * 100 + one), value),
      );
      const done = await this.#client
        .txn()
        .do(...puts)
        .commit();
      revision = Math.max(revision, done.revision);
    });
    return { ...figures, revision };
  }

  read(keys, count) {
    const nextKey = () => keyOf(Math.floor(Math.random() * keys));
    const each = { port: this.server.port, count: count / 10, inFlight: 100, nextKey, value };
    return this.#measure(10, 10, each.count, () => randomReads(each));
  }

  async countMs(keys) {
    const times = [];
    while (times.length < 3) {
      const startedMs = performance.now();
      assert.equal((await this.#client.kv.count(allKeys)).count, keys);
      times.push(performance.now() - startedMs);
    }
    return median(times);
  }

  async scanSeconds(keys) {
    const startedMs = performance.now();
    let count = 0;
    for await (const { kvs } of this.#client.kv.stream(allKeys)) count += kvs.length;
    assert.equal(count, keys);
    return (performance.now() - startedMs) / 1000;
  }

  compact(revision) {
    return this.#client.kv.compact(revision, { physical: true });
  }

  /**
   * Sends a put every millisecond while `work` runs, without waiting for earlier puts. Resolves to
   * their latencies in milliseconds.
   */
  async putTimesDuring(work) {
    const calls = [];
    const timer = setInterval(() => {
      const startedMs = performance.now();
      calls.push(this.#client.put("probe", "").then(() => performance.now() - startedMs));
    }, 1);
    await work().finally(() => clearInterval(timer));
    return Promise.all(calls);
  }

  close() {
    return this.#client.close();
  }

  async #measure(calls, inFlight, keysPerCall, call) {
    const { pid } = this.server;
    const [startedMs, cpuBefore] = [performance.now(), cpuSeconds(pid)];
    let [next, slowestMs, anonymousMegabytes] = [0, 0, 0];
    const memorySampler = setInterval(() => {
      anonymousMegabytes = Math.max(anonymousMegabytes, memoryMegabytes(pid).anonymous);
    }, 100);
    const caller = async () => {
      while (next < calls) {
        const sentMs = performance.now();
        await call(next++);
        slowestMs = Math.max(slowestMs, performance.now() - sentMs);
      }
    };
    await Promise.all(Array.from({ length: inFlight }, caller)).finally(() =>
      clearInterval(memorySampler),
    );
    const keys = calls * keysPerCall;
    const rate = (1000 * keys) / (performance.now() - startedMs);
    return {
      rate,
      cpuMicros: (1e6 * (cpuSeconds(pid) - cpuBefore)) / keys,
      slowestMs,
      anonymousMegabytes,
    };
  }
}

function keyOf(number) {
  const key = Buffer.allocUnsafe(12);
  let bits = number + 1;
  for (let at = 0; at < 12; at += 4) {
    // Each step is invertible, so distinct numbers produce distinct keys.
    bits = Math.imul(bits ^ (bits >>> 16), 0x7feb352d);
    bits = Math.imul(bits ^ (bits >>> 15), 0x846ca68b);
    key.writeInt32BE(bits, at);
  }
  return key;
}
