// The load that a large Kubernetes cluster puts on its store. Every node renews its Lease object,
// other objects are updated at random, a watcher follows each kind, and a client lists them in pages.
//
// The writes are an open loop. Each has a due time from which its latency counts, so a server that
// falls behind is charged for the writes that could not be sent yet. Failures are counted instead
// of thrown, so that an overloaded server still yields figures.
import { randomBytes, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { compare, op, prefix } from "../../dist/src/index.js";
import { drive } from "./measure.mjs";
import { randomKey } from "./random-keys.mjs";

const renewalSeconds = 10;
/** One object is updated for every 20 renewals, which is 500 a second with 100,000 nodes. */
const renewalsPerUpdate = 20;
const namespaces = 200;
const putsPerTxn = 25;
const maxInFlight = 2_000;
const pageSize = 500;
/** The rate of the list while all nodes are active. */
const pagesPerSecond = 4;
const drainLimitMs = 10_000;
/** Values are random slices of this pool, so they do not compress. */
const pool = randomBytes(1 << 22);

export class ClusterWorkload {
  /** The newest revision that a write has returned. */
  revision = 0;
  /** The messages of failed requests and checks, each with its count. */
  failures = new Map();
  #lister;
  #inFlight = 0;

  constructor(store) {
    const suffix = (index) => randomKey(index).toString("hex", 0, 9);
    const nodeName = (index) => `node-${suffix(index)}`;
    const podName = (index) => `team-${index % namespaces}/web-${suffix(index)}`;
    this.leases = new Resource(store.client(), "/registry/leases/kube-node-lease/", nodeName, 400);
    this.objects = new Resource(store.client(), "/registry/pods/", podName, 3_000);
    this.#lister = store.client();
  }

  /** Creates `count` keys of a resource in random key order, or as many as `durationMs` allows. */
  async create(resource, count, durationMs) {
    const revisions = new Uint32Array(count);
    const pace = { inFlight: 16, count: Math.ceil(count / putsPerTxn), durationMs };
    const txns = await drive(pace, async (txn) => {
      const first = txn * putsPerTxn;
      const puts = Array.from({ length: Math.min(putsPerTxn, count - first) }, (_, at) =>
        op.put(resource.key(first + at), resource.value()),
      );
      const { revision } = await commitPatiently(resource.client, puts);
      revisions.fill(revision, first, first + putsPerTxn);
      this.revision = Math.max(this.revision, revision);
    });
    resource.revisions = revisions.subarray(0, txns.count * putsPerTxn);
  }

  /** Starts the watchers, which run until `close`. */
  async watch() {
    for (const resource of [this.leases, this.objects]) {
      const options = { prevKv: true, bufferedEventsMax: 1_000_000 };
      const watch = resource.client.watch(prefix(resource.prefix), options);
      await watch.ready;
      resource.follow(watch).catch((error) => this.noteFailure(error));
    }
  }

  /**
   * Runs the load of `nodes` nodes for `durationMs`, and then waits for the replies and events.
   * Passes each latency in milliseconds to `onWrite` or `onPage`. Resolves to the number of writes
   * that were due but not answered, and of acknowledged writes without a matching event.
   */
  async run({ nodes, durationMs, onWrite, onPage }) {
    const [unsent] = await Promise.all([
      this.#write(nodes, durationMs, onWrite),
      this.#list(nodes, durationMs, onPage),
    ]);
    const missing = () => Math.abs(this.leases.unseen) + Math.abs(this.objects.unseen);
    const deadline = performance.now() + drainLimitMs;
    while (this.#inFlight + missing() > 0 && performance.now() < deadline) await sleep(5);
    return { unanswered: unsent + this.#inFlight, missingEvents: missing() };
  }

  close() {
    return Promise.all([this.leases.client.close(), this.objects.client.close()]);
  }

  noteFailure({ message }) {
    this.failures.set(message, (this.failures.get(message) ?? 0) + 1);
  }

  async #write(nodes, durationMs, onWrite) {
    const { leases, objects } = this;
    const gapMs = (1000 * renewalSeconds) / (nodes * (1 + 1 / renewalsPerUpdate));
    const count = Math.floor(durationMs / gapMs);
    const startedMs = performance.now();
    let [sent, renewals] = [0, 0];
    while (sent < count && performance.now() < startedMs + durationMs + 1000) {
      await sleep(1);
      const due = Math.min(count, (performance.now() - startedMs) / gapMs);
      for (; sent < due && this.#inFlight < maxInFlight; sent++) {
        const resource = sent % (renewalsPerUpdate + 1) === 0 ? objects : leases;
        const index = resource === leases ? renewals % nodes : randomInt(objects.revisions.length);
        // A key's next write needs the revision of the one that is still in flight.
        if (resource.revisions[index] === 0) break;
        if (resource === leases) renewals++;
        void this.#swap(resource, index, startedMs + sent * gapMs, onWrite);
      }
    }
    return count - sent;
  }

  async #swap(resource, index, dueMs, onWrite) {
    const key = Buffer.from(resource.key(index));
    let revision = resource.revisions[index];
    resource.revisions[index] = 0;
    this.#inFlight++;
    try {
      const result = await resource.client
        .txn()
        .when(compare.modRevision(key, "=", revision))
        .do(op.put(key, resource.value()))
        .otherwise(op.get(key))
        .commit();
      if (!result.succeeded) throw new Error("a compare-and-swap failed");
      revision = result.revision;
      resource.unseen++;
      this.revision = Math.max(this.revision, revision);
    } catch (error) {
      this.noteFailure(error);
    }
    resource.revisions[index] = revision;
    this.#inFlight--;
    onWrite(performance.now() - dueMs);
  }

  /** Lists the objects of a random namespace and all leases in turn, each at one revision. */
  #list(nodes, durationMs, onPage) {
    let list;
    let lists = 0;
    const perSecond = (pagesPerSecond * nodes) / this.leases.revisions.length;
    return drive({ durationMs, perSecond }, async () => {
      list ??= this.#newList(lists++ % 2 === 0);
      const startedMs = performance.now();
      try {
        const page = await this.#lister.getAll(list.range, list.options);
        if (page.count !== list.left) throw new Error("a page reported a wrong count");
        list.left -= page.kvs.length;
        list.options.revision ??= page.revision;
        if (page.more) list.range.from = `${page.kvs.at(-1).keyText}\0`;
        else if (list.left === 0) list = undefined;
        else throw new Error("a list ended early");
      } catch (error) {
        this.noteFailure(error);
        list = undefined;
      }
      onPage(performance.now() - startedMs);
    });
  }

  #newList(isOfObjects) {
    const { leases, objects } = this;
    const team = randomInt(namespaces);
    const [from, left] = isOfObjects
      ? [`${objects.prefix}team-${team}/`, (objects.revisions.length - team) / namespaces]
      : [leases.prefix, leases.revisions.length];
    const range = { from, to: `${from.slice(0, -1)}0` };
    return { range, options: { limit: pageSize }, left: Math.ceil(left) };
  }
}

/** Commits `puts`, and retries for a minute if the server reports that it is overloaded. */
async function commitPatiently(client, puts) {
  const deadline = performance.now() + 60_000;
  for (;;) {
    try {
      return await client
        .txn()
        .do(...puts)
        .commit();
    } catch (error) {
      if (error.reason !== "tooManyRequests" || performance.now() > deadline) throw error;
      await sleep(100);
    }
  }
}

/** One kind of object. As in the API server, its writes and its watch share a connection. */
class Resource {
  /** The modification revision of each key, or 0 while a write of it is in flight. */
  revisions;
  /** The number of acknowledged writes minus the number of events. */
  unseen = 0;
  #nameOf;
  #valueBytes;

  constructor(client, keyPrefix, nameOf, valueBytes) {
    this.client = client;
    this.prefix = keyPrefix;
    this.#nameOf = nameOf;
    this.#valueBytes = valueBytes;
  }

  key(index) {
    return this.prefix + this.#nameOf(index);
  }

  value() {
    const offset = randomInt(pool.length - this.#valueBytes);
    return pool.subarray(offset, offset + this.#valueBytes);
  }

  async follow(watch) {
    let revision = 0;
    for await (const { events } of watch.batches()) {
      for (const { kv, previous } of events) {
        if (kv.modRevision <= revision) throw new Error("an event is repeated or out of order");
        if (previous?.value.length !== this.#valueBytes)
          throw new Error("an event has no previous value");
        revision = kv.modRevision;
        this.unseen--;
      }
    }
  }
}
