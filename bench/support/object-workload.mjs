// The headline workload, which uses a store as a Kubernetes API server does. It creates objects of
// 3 kB, updates them by compare-and-swap while two watchers receive previous values and the history
// is compacted, reads them at random, and lists them in pages.
import assert from "node:assert/strict";
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { compare, op, prefix } from "../../dist/src/index.js";
import { drive, measure, settle } from "./measure.mjs";

const keyPrefix = "/registry/pods/";
const valueBytes = 3_000;
const inFlight = 200;
const pageSize = 500;
const compactionIntervalMs = 10_000;
const catchUpLimitMs = 60_000;
/** Values are random slices of this pool, so they do not compress. */
const pool = randomBytes(1 << 20);

/** Runs every phase on `store`. Each update phase lasts `updateMs`. */
export async function runObjectWorkload({ record, scaled, defer }, store, { objects, updateMs }) {
  const workload = new ObjectWorkload(store, Math.max(inFlight, scaled(objects)));
  const phase = async (row, work) => record(row, await measure(store, work));
  await phase("Create", () => workload.create());
  const watchers = await Watchers.start(store);
  defer(() => watchers.stop());
  const durationMs = scaled(updateMs);
  await settle(store);
  await phase("Update, 2,000 per second", () =>
    workload.update(watchers, { durationMs, perSecond: 2_000 }),
  );
  await phase("Update, full speed", () => workload.update(watchers, { durationMs }));
  await watchers.stop();
  // A compaction that is still running must not be charged to the reads.
  await settle(store, 20_000);
  await phase("Get, random", () => workload.get(scaled(3_000)));
  await phase(`List, pages of ${pageSize}`, () => workload.list(scaled(2_000)));
}

export class ObjectWorkload {
  #clients;
  #compactor;
  #keys;
  #revisions;
  #compacted = 0;

  constructor(store, objects) {
    this.#clients = [0, 1, 2].map((at) => store.client(store.members[at % store.members.length]));
    this.#compactor = store.client(store.members[0], "root");
    this.#keys = Array.from(
      { length: objects },
      (_, index) => `${keyPrefix}team-${index % 200}/web-${randomUUID().slice(0, 18)}`,
    );
    this.#revisions = new Float64Array(objects);
  }

  create() {
    return drive({ inFlight, count: this.#keys.length }, (index, lane) => this.#swap(index, lane));
  }

  /** Updates random objects. The phase ends when the watchers have received every event. */
  async update(watchers, pace) {
    // The first compaction comes early enough that even a short phase pays for one.
    const firstMs = Math.min(compactionIntervalMs, pace.durationMs) / 2;
    const count = Math.ceil((pace.durationMs - firstMs) / compactionIntervalMs);
    const compactions = sleep(firstMs).then(() =>
      drive({ count, perSecond: 1000 / compactionIntervalMs }, () => this.#compact(watchers)),
    );
    const [result] = await Promise.all([this.swapRandom(pace), compactions]);
    await watchers.receive(result.count);
    return result;
  }

  swapRandom(pace) {
    // Each lane has its own objects, so no comparison fails.
    const perLane = Math.floor(this.#keys.length / inFlight);
    return drive({ inFlight, ...pace }, (_, lane) =>
      this.#swap(randomInt(perLane) * inFlight + lane, lane),
    );
  }

  get(durationMs) {
    return drive({ inFlight, durationMs }, async (_, lane) => {
      const index = randomInt(this.#keys.length);
      const found = await this.#clients[lane % 3].get(this.#keys[index]);
      assert.equal(found.modRevision, this.#revisions[index]);
    });
  }

  /** Lists all objects at least once. The count is of objects, and the latency is that of a page. */
  async list(durationMs) {
    const pagesPerList = Math.ceil(this.#keys.length / pageSize);
    const all = { from: keyPrefix, to: "/registry/pods0" };
    const endMs = performance.now() + durationMs;
    const done = new AbortController();
    let [range, options, listed] = [all, { limit: pageSize }, 0];
    const { count, p99Ms } = await drive({ signal: done.signal }, async () => {
      const page = await this.#clients[0].getAll(range, options);
      listed += page.kvs.length;
      options = { revision: page.revision, ...options };
      range = page.more ? { ...all, from: `${page.kvs.at(-1).keyText}\0` } : all;
      if (page.more) return;
      options = { limit: pageSize };
      if (performance.now() >= endMs) done.abort();
    });
    assert.equal(listed, (count / pagesPerList) * this.#keys.length);
    return { count: listed, p99Ms };
  }

  async #swap(index, lane) {
    const [key, revision] = [this.#keys[index], this.#revisions[index]];
    const offset = randomInt(pool.length - valueBytes);
    const txn = this.#clients[lane % 3]
      .txn()
      .when(compare.modRevision(key, "=", revision))
      .do(op.put(key, pool.subarray(offset, offset + valueBytes)));
    const result = await (revision === 0 ? txn : txn.otherwise(op.get(key))).commit();
    assert.ok(result.succeeded, "a compare-and-swap failed");
    this.#revisions[index] = result.revision;
  }

  /** Compacts the history that both watchers have received, so that neither is cancelled. */
  async #compact({ revision }) {
    if (revision <= this.#compacted) return;
    this.#compacted = revision;
    await this.#compactor.kv.compact(revision);
  }
}

/** Two watchers on another thread, which reports their progress through shared memory. */
class Watchers {
  #events = new Int32Array(new SharedArrayBuffer(8));
  #revisions = new Int32Array(new SharedArrayBuffer(8));
  #expected = 0;
  #worker;
  #failure;

  static async start(store) {
    const watchers = new Watchers(store);
    await once(watchers.#worker, "message");
    return watchers;
  }

  constructor(store) {
    const clients = [store.members[0], store.members.at(-1)].map((m) => store.clientOptions(m));
    this.#worker = new Worker(new URL("./object-watchers.mjs", import.meta.url), {
      workerData: { clients, keyPrefix, events: this.#events, revisions: this.#revisions },
    });
    this.#worker.on("error", (error) => {
      this.#failure = error;
    });
  }

  /** The last revision that both watchers have received. */
  get revision() {
    return Math.min(...this.#revisions);
  }

  /** Waits until each watcher has received exactly `count` further events. */
  async receive(count) {
    this.#expected += count;
    const deadline = performance.now() + catchUpLimitMs;
    while (Math.min(...this.#events) < this.#expected && performance.now() < deadline) {
      if (this.#failure) throw this.#failure;
      await sleep(5);
    }
    assert.deepEqual([...this.#events], [this.#expected, this.#expected]);
  }

  stop() {
    return this.#worker.terminate();
  }
}

/** Enables authentication, with a user "apiserver" that may use only the objects' keys. */
export async function enableUsers(store) {
  const { auth } = store.client(store.members[0], "root");
  for (const name of ["root", "apiserver"]) {
    await auth.userAdd(name, { noPassword: true });
    await auth.roleAdd(name);
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission("apiserver", "readwrite", prefix(keyPrefix));
  await auth.enable();
}
