// The headline workload, which uses a store as a Kubernetes API server does. It creates objects of
// 3 kB, updates them by compare-and-swap while two watchers receive previous values and the history
// is compacted, reads them at random, and lists them in pages.
//
// All servers run at once and take turns, so that they meet the same changes in the machine's speed.
// A turn of writes lasts until the server's background work has ended. That work counts as the CPU
// time of these writes, and does not slow the next server.
import assert from "node:assert/strict";
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { compare, op, prefix } from "../../dist/src/index.js";
import { drive, inCachedTurn, inTurn, measure, measureInTurns, settle } from "./measure.mjs";

const keyPrefix = "/registry/pods/";
const valueBytes = 3_000;
const inFlight = 200;
const pageSize = 500;
const createTurns = 5;
const updateMs = 5_000;
const readTurns = 8;
const getTurnMs = 300;
const warmUpMs = 2_000;
const catchUpLimitMs = 60_000;
/** Values are random slices of this pool, so they do not compress. */
const pool = randomBytes(1 << 20);

/** Creates the objects, with one sample for each turn, and warms up the server and the clients. */
export async function setUpObjects({ record, scaled, defer }, store, objects) {
  const perTurn = Math.max(inFlight, scaled(objects / createTurns));
  const workload = await inTurn(() => new ObjectWorkload(store, perTurn * createTurns));
  for (let turn = 0; turn < createTurns; turn += 1)
    record("Create", await writeInTurn(store, () => workload.create(perTurn)));
  const watchers = await inTurn(() => Watchers.start(store));
  defer(() => watchers.stop());
  // The first second of gets has half the later rate, while both sides compile code and fill caches.
  await inCachedTurn(store, () => workload.get(scaled(warmUpMs)));
  await writeInTurn(store, () => workload.update(watchers, scaled(warmUpMs)));
  return { store, workload, watchers };
}

export async function runObjectRound({ record, scaled }, { store, workload, watchers }) {
  record("Update", await writeInTurn(store, () => workload.update(watchers, scaled(updateMs))));
  const get = () => workload.get(scaled(getTurnMs));
  // The server has been idle during the other servers' updates.
  await inCachedTurn(store, get);
  record("Get", await measureInTurns(store, readTurns, get));
  const list = workload.list(readTurns);
  record("List", await measureInTurns(store, readTurns, async () => (await list.next()).value));
}

function writeInTurn(store, write) {
  const writeAndSettle = async () => {
    const startedMs = performance.now();
    const result = await write();
    const rate = (1000 * result.count) / (performance.now() - startedMs);
    await settle(store, 20_000);
    return { ...result, rate };
  };
  return inCachedTurn(store, () => measure(store, writeAndSettle));
}

export class ObjectWorkload {
  #clients;
  #compactor;
  #keys;
  #revisions;
  #created = 0;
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

  /** Creates the next `count` objects. */
  create(count = this.#keys.length) {
    return drive({ inFlight, count }, (_, lane) => this.#swap(this.#created++, lane));
  }

  /** Updates random objects, with a compaction halfway, until the watchers have every event. */
  async update(watchers, durationMs) {
    const compaction = sleep(durationMs / 2).then(() => this.#compact(watchers));
    const [result] = await Promise.all([this.swapRandom({ durationMs }), compaction]);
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

  /** Lists all objects at one revision, in `parts` steps. Each step yields its { count } of objects. */
  async *list(parts) {
    const total = this.#keys.length;
    let [from, options, listed] = [keyPrefix, { limit: pageSize }, 0];
    for (let part = 1; part <= parts; part += 1) {
      const before = listed;
      while (listed < (total * part) / parts) {
        const page = await this.#clients[0].getAll({ from, to: "/registry/pods0" }, options);
        assert.equal(page.kvs.length, Math.min(pageSize, total - listed));
        listed += page.kvs.length;
        assert.equal(page.more, listed < total);
        options = { revision: page.revision, ...options };
        from = `${page.kvs.at(-1).keyText}\0`;
      }
      yield { count: listed - before };
    }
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
