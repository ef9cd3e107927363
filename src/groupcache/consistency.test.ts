// A randomized consistency test. Peers join, leave, discover each other late, and concurrently get,
// set and remove keys. The model is an increasing number per key: a get that starts after a change
// has resolved must return that number or a higher one.

import { expect, it } from "vitest";
import { byLength, firstSeed } from "../../test/support/length.ts";
import { Random } from "../base/random.ts";
import { type Connection, type Network, systemNetwork } from "../io/net/network.ts";
import type { Group } from "./group.ts";
import { GroupCache } from "./group-cache.ts";
import type { PeerDirectory, PeerDirectoryEvents } from "./peers/discovery.ts";

const steps = 250;
const keys = Array.from({ length: 12 }, (_, i) => `k${i}`);

/**
 * The reference model. `written` is the value in the source, and `settled` is the lowest value that
 * a get may still return.
 */
class Model {
  readonly written = new Map<string, number>(keys.map((key) => [key, 0]));
  readonly settled = new Map<string, number>(keys.map((key) => [key, 0]));
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Reads the value immediately but returns it after a delay. */
  async load(key: string): Promise<Uint8Array> {
    const bytes = Buffer.from(String(this.written.get(key)));
    await pause(this.#random.below(4));
    return bytes;
  }

  async checkGet(group: Group, key: string): Promise<void> {
    const least = this.settled.get(key) as number;
    const got = Number(Buffer.from((await group.get(key)) as Uint8Array).toString());
    const most = this.written.get(key) as number;
    if (got < least || got > most) {
      throw new Error(`${key} is ${got}: it was at least ${least}, and ${most} at last`);
    }
  }

  async change(group: Group, key: string, how: "set" | "remove" | "removeAll"): Promise<void> {
    const value = (this.written.get(key) as number) + 1;
    this.written.set(key, value);
    if (how === "set") await group.set(key, Buffer.from(String(value)));
    else if (how === "remove") await group.remove(key);
    else await group.removeAll();
    this.settled.set(key, value);
  }
}

/** A directory that notifies each peer of a change after a different random delay. */
class SlowDirectory implements PeerDirectory {
  readonly #members = new Map<string, PeerDirectoryEvents>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  async register(address: string, events: PeerDirectoryEvents) {
    this.#members.set(address, events);
    this.#notifyOthers(address);
    await events.onPeers([...this.#members.keys()]);
    return {
      leave: async () => {
        this.#members.delete(address);
        this.#notifyOthers(address);
      },
    };
  }

  #notifyOthers(address: string): void {
    for (const [other, { onPeers }] of this.#members) {
      if (other === address) continue;
      void pause(this.#random.below(30)).then(() => onPeers([...this.#members.keys()]));
    }
  }
}

/**
 * Returns a loopback network whose connections stall at random, so that messages on different
 * connections are reordered.
 */
function unevenNetwork(random: Random, signal: AbortSignal): Network {
  const disturb = (connection: Connection) => {
    const stop = () => {
      if (signal.aborted) return;
      connection.pause();
      setTimeout(() => connection.resume(), random.below(12)).unref();
      setTimeout(stop, random.below(40)).unref();
    };
    stop();
  };
  return {
    ...systemNetwork,
    async connect(options) {
      const connection = await systemNetwork.connect(options);
      disturb(connection);
      return connection;
    },
    listen: (options, accept) =>
      systemNetwork.listen(options, (connection) => {
        accept(connection);
        disturb(connection);
      }),
  };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

async function run(seed: number): Promise<void> {
  const random = new Random(seed);
  const model = new Model(random.fork());
  const directory = new SlowDirectory(random.fork());
  const end = new AbortController();
  const network = unevenNetwork(random.fork(), end.signal);
  const peers: { readonly cache: GroupCache; readonly group: Group }[] = [];
  const join = async () => {
    // Use long timeouts, so that no peer counts as unreachable on a slow machine.
    // unreachable.test.ts covers that case.
    const patience = { peerTimeoutMs: 60_000, stalenessMs: 600_000 };
    const cache = await GroupCache.start({ peers: directory, ...patience }, { network });
    const group = cache.group("g", { load: (key) => model.load(key), bytesMax: 64 * 1024 });
    peers.push({ cache, group });
  };
  await Promise.all([join(), join(), join()]);
  const busyKeys = new Set<string>();
  const failures: unknown[] = [];
  const inFlight = new Set<Promise<void>>();
  const begin = (work: Promise<void>) => {
    const done: Promise<void> = work
      .catch((error: unknown) => void failures.push(error))
      .finally(() => inFlight.delete(done));
    inFlight.add(done);
  };
  for (let step = 0; step < steps && failures.length === 0; step++) {
    const { group } = random.pick(peers);
    const key = random.pick(keys);
    const roll = random.below(100);
    if (roll < 80) {
      begin(model.checkGet(group, key));
    } else if (roll < 96 && !busyKeys.has(key)) {
      busyKeys.add(key);
      const how = random.pick(["set", "remove", "remove", "removeAll"] as const);
      const change = async () => {
        await model.change(group, key, how);
        await Promise.all(peers.map((peer) => model.checkGet(peer.group, key)));
      };
      begin(change().finally(() => busyKeys.delete(key)));
    } else if (roll === 96 && peers.length < 6) {
      begin(join());
    } else if (roll === 97 && peers.length > 2) {
      const [leaving] = peers.splice(random.below(peers.length), 1);
      // Let the gets in flight finish before closing the peer.
      if (leaving) begin(Promise.all(inFlight).then(() => leaving.cache.close()));
    }
    if (random.chance(0.3)) await pause(random.below(3));
  }
  while (inFlight.size > 0) await Promise.all(inFlight);
  await Promise.all(peers.map(({ cache }) => cache.close()));
  end.abort();
  expect(failures, `seed ${seed}`).toEqual([]);
}

/** Set GROUPCACHE_SEEDS="7" to repeat one seed, or "1-100" to run a range. */
const [first, last = first] = (process.env.GROUPCACHE_SEEDS ?? "").split("-").map(Number);
const seeds = first
  ? Array.from({ length: (last as number) - first + 1 }, (_, i) => first + i)
  : byLength({ short: [firstSeed], full: [firstSeed, firstSeed + 1] });

it.each(seeds)("never returns a value that was replaced before the get began (seed %i)", run);
