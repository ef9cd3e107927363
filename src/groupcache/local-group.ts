// This process's part of a group. It serves gets from the local caches, the key's owner or `load`,
// and applies sets and removals.
//
// Invariant: a value that may be stale is never cached. Every change detaches the key's loads and
// fetches in flight, so their results are discarded. docs/libraries/cache.md describes the resulting
// guarantees.

import { isUtf8 } from "node:buffer";
import { orAborted } from "../base/async/abort.ts";
import { inRootContext } from "../base/async/call-context.ts";
import { asBuffer } from "../base/bytes.ts";
import { toJson } from "../base/encoding/strict-json.ts";
import { type GivenBytes, typeName } from "../base/encoding/to-bytes.ts";
import type { Logger } from "../base/log/logger.ts";
import { insteadOf, Kind, OptionRules } from "../base/options/option-rules.ts";
import { withoutIndex } from "../base/options/ttl.ts";
import { Status, type StatusCode, StatusError } from "../base/status.ts";
import type { Clock } from "../io/time/clock.ts";
import { Change, type FetchResponse } from "../wire/generated/groupcache.ts";
import type { CacheEntry } from "./cache/eviction-policy.ts";
import type { GetOptions, Group, GroupOptions, SetOptions } from "./group.ts";
import { GroupCounters, type GroupStats } from "./group-stats.ts";
import { fromWireTtl, GroupStore, toWireTtl } from "./group-store.ts";
import { LoadGraph } from "./load-graph.ts";
import {
  checkTtl,
  copyValue,
  describeKey,
  detachBytes,
  type LoadedValue,
  Loader,
} from "./loader.ts";
import { type Flight, SingleFlight } from "./single-flight.ts";

/** A remote peer that owns a key. */
export interface Owner {
  /**
   * Requests a value from the owner. Rejects if the owner is unreachable or does not have the
   * group.
   */
  fetch(groupname: string, key: string, epoch: number, timeoutMs: number): Promise<FetchResponse>;
}

/** The view of the other peers that a group needs. */
export interface GroupPeers {
  /** Returns the key's owner, or undefined if it is this process. */
  ownerOf(groupName: string, key: string): Owner | undefined;
  /** See `GroupStoreDependencies.trustedFromMs`. */
  trustedFromMs(nowMs: number): number;
  /**
   * Sends a change to all peers and resolves when the reachable ones have applied it. Only `owner`
   * receives the new value.
   */
  broadcast(change: Change, owner?: Owner): Promise<void>;
}

export interface GroupDependencies {
  readonly clock: Clock;
  readonly peers: GroupPeers;
  readonly log?: Logger;
  readonly maxValueBytes: number;
  readonly copiesSettleMs: number;
}

export const defaultMaxGroupBytes = 64 * 1024 * 1024;
const maxKeyLength = 32 * 1024;
/** Time allowed for the round trip to the owner, in addition to the load timeout. */
const fetchSlackMs = 5_000;

const getRules = new OptionRules<GetOptions>("get", { signal: Kind.signal });
const setRules = new OptionRules<SetOptions>(
  "set",
  { ttlMs: Kind.any },
  { ttl: insteadOf("ttlMs") },
);

export class LocalGroup implements Group {
  readonly name: string;
  readonly #options: GroupOptions;
  readonly #dependencies: GroupDependencies;
  readonly #loader: Loader;
  readonly #store: GroupStore;
  /**
   * Local loads, for this process and for peers. They never wait for another peer, so peers whose
   * rings disagree cannot deadlock.
   */
  readonly #loads = new SingleFlight<CacheEntry>();
  /** Fetches from other peers on behalf of local callers. */
  readonly #fetches = new SingleFlight<CacheEntry>();
  readonly #graph = new LoadGraph();
  readonly #counters = new GroupCounters();
  /** Number of times that the whole group has been invalidated. */
  #epoch = 0;
  #isClosed = false;

  /** Called by `GroupCache.group`. */
  constructor(name: string, options: GroupOptions, dependencies: GroupDependencies) {
    this.name = name;
    this.#options = options;
    this.#dependencies = dependencies;
    const { load, loadTimeoutMs: timeoutMs = 30_000 } = options;
    const { bytesMax = defaultMaxGroupBytes, eviction = "lru" } = options;
    const { clock, peers, copiesSettleMs } = dependencies;
    const errorPrefix = `Cannot create the group ${JSON.stringify(name)}`;
    if (typeof load !== "function") {
      const text = `${errorPrefix}: its load is ${typeName(load)}; pass a function`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    checkTtl(options.ttlMs, errorPrefix);
    checkTtl(options.notFoundTtlMs, errorPrefix);
    this.#loader = new Loader({ load, groupName: name, timeoutMs }, clock);
    this.#store = new GroupStore(
      { maxBytes: bytesMax, eviction, copiesSettleMs },
      { clock, trustedFromMs: (nowMs) => peers.trustedFromMs(nowMs) },
    );
  }

  get stats(): GroupStats {
    return { ...this.#counters, main: this.#store.main, copies: this.#store.copies };
  }

  /** The group's local caches, which are also used to hand entries over to peers. */
  get store(): GroupStore {
    return this.#store;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Number of times that the whole group has been invalidated, as far as this process knows. */
  get epoch(): number {
    return this.#epoch;
  }

  async get(key: string, options?: GetOptions): Promise<Uint8Array | undefined> {
    const signal = options === undefined ? undefined : getRules.read(options).signal;
    if (signal?.aborted) throw this.#cancelled(key, signal);
    this.#counters.gets++;
    const entry = this.#store.find(key);
    if (entry !== undefined) {
      this.#counters.hits++;
      return entry.value;
    }
    this.#check(key);
    this.#counters.loads++;
    const owner = this.#dependencies.peers.ownerOf(this.name, key);
    const loading = this.#graph.waitFor(key, () => {
      const shared = owner === undefined ? this.#load(key) : this.#fetch(owner, key);
      return signal ? orAborted(shared, signal) : shared;
    });
    if (loading === undefined) {
      const text = `Cannot get ${describeKey(this.name, key)}: its load is waiting for this get. In load, read the value from its source instead of asking for its own key`;
      throw new StatusError(Status.FAILED_PRECONDITION, text, { notExecuted: true });
    }
    try {
      return (await loading).value;
    } catch (error) {
      throw signal?.aborted ? this.#cancelled(key, signal) : error;
    }
  }

  #cancelled(key: string, { reason: cause }: AbortSignal): StatusError {
    const text = `The get of ${describeKey(this.name, String(key))} was cancelled by its signal`;
    return new StatusError(Status.CANCELLED, text, { cause });
  }

  async getText(key: string, options?: GetOptions): Promise<string | undefined> {
    const value = await this.get(key, options);
    if (value === undefined) return undefined;
    if (isUtf8(value)) return asBuffer(value).toString();
    const text = `Cannot read ${describeKey(this.name, key)} as text: it is not UTF-8; use get`;
    throw new StatusError(Status.DATA_LOSS, text);
  }

  async getJson<Value = unknown>(key: string, options?: GetOptions): Promise<Value | undefined> {
    const json = await this.getText(key, options);
    try {
      return json === undefined ? undefined : (JSON.parse(json.replace(/^\uFEFF/, "")) as Value);
    } catch (cause) {
      const text = `Cannot read ${describeKey(this.name, key)} as JSON: write it with toJson or setJson`;
      throw new StatusError(Status.DATA_LOSS, text, { cause });
    }
  }

  async set(key: string, value: GivenBytes, options: SetOptions = {}): Promise<void> {
    this.#check(key);
    const errorPrefix = `Cannot set ${describeKey(this.name, key)}`;
    const bytes = copyValue(value, errorPrefix);
    const ttlMs =
      // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
      checkTtl(setRules.read(withoutIndex(options ?? {}, arguments[3])).ttlMs, errorPrefix) ??
      this.#options.ttlMs ??
      Number.POSITIVE_INFINITY;
    if (this.#fits(bytes) && !this.#store.canKeep(key, bytes)) this.#recordOversized(bytes);
    if (this.#fits(bytes))
      return this.#change({ key, entry: { key, value: bytes, ttlMs: toWireTtl(ttlMs) } });
    // The new value is too large to cache, but the source has changed, so the old value must still
    // be removed.
    await this.#change({ key });
    const state = `its value has ${bytes.length} bytes, and the limit is ${this.#dependencies.maxValueBytes}`;
    throw new StatusError(
      Status.RESOURCE_EXHAUSTED,
      `${errorPrefix}: ${state}; see the option valueBytesMax`,
    );
  }

  async setJson(key: string, value: unknown, options?: SetOptions): Promise<void> {
    await this.set(key, toJson(value), options);
  }

  async remove(key: string): Promise<void> {
    this.#check(key);
    await this.#change({ key });
  }

  async removeAll(): Promise<void> {
    this.#check("");
    await this.#change({ epoch: this.#epoch + 1 });
  }

  /** Serves a get from a peer that considers this process the key's owner. */
  async serve(key: string, epoch: number): Promise<FetchResponse> {
    this.#counters.gets++;
    this.#counters.peerGets++;
    this.learnEpoch(epoch);
    const found = this.#store.findForPeer(key);
    let { entry } = found;
    if (entry === undefined) {
      this.#check(key);
      this.#counters.loads++;
      entry = await this.#load(key);
    } else {
      this.#counters.hits++;
    }
    const nowMs = this.#dependencies.clock.now();
    // While this process is cut off from any peer, it may have missed changes, so the requester
    // must not cache the value.
    const isFullySynced =
      this.#dependencies.peers.trustedFromMs(nowMs) === Number.NEGATIVE_INFINITY;
    return {
      value: entry.value,
      ttlMs: toWireTtl(entry.expiresAtMs - nowMs),
      mayKeep: found.isSettled && isFullySynced && this.#fits(entry.value),
      epoch: this.#epoch,
      failure: undefined,
    };
  }

  /** Applies a local or remote change. `onlyCopies` marks the second round of the invalidation. */
  apply(change: Change): void {
    const { key, onlyCopies } = change;
    if (key === undefined) {
      this.#epoch = Math.max(this.#epoch, change.epoch);
      this.forgetAll(onlyCopies);
      return;
    }
    this.#fetches.detach(key);
    if (!onlyCopies) this.#loads.detach(key);
    this.#store.change(key, change);
  }

  forgetAll(onlyCopies = false): void {
    this.#fetches.detachAll();
    if (!onlyCopies) this.#loads.detachAll();
    this.#store.clear(onlyCopies);
  }

  /** Clears the group if a peer's epoch shows that this process has missed a `removeAll`. */
  learnEpoch(epoch: number): void {
    if (epoch <= this.#epoch) return;
    this.#epoch = epoch;
    this.forgetAll();
  }

  close(): void {
    this.#isClosed = true;
    this.#loader.close();
    this.forgetAll();
  }

  async #change(partial: Partial<Change>): Promise<void> {
    const { peers } = this.#dependencies;
    const change = Change.fromPartial({ groupname: this.name, ...partial });
    const { entry, key } = change;
    const owner = entry && key !== undefined ? peers.ownerOf(this.name, key) : undefined;
    const withoutEntry = { ...change, entry: undefined };
    this.apply(owner === undefined ? change : withoutEntry);
    await peers.broadcast(change, owner);
    const second = { ...withoutEntry, onlyCopies: true };
    this.apply(second);
    await peers.broadcast(second);
  }

  /** Loads a value in this process. Concurrent callers share one load. */
  #load(key: string): Promise<CacheEntry> {
    const running = this.#loads.get(key);
    if (running !== undefined) return running;
    this.#checkLoadLimit(key);
    this.#counters.loadsDeduped++;
    // The load is shared, so it must not run in the async context of the caller that happens to
    // start it.
    return this.#loads.begin(key, (flight) => inRootContext(() => this.#loadOnce(key, flight)));
  }

  async #loadOnce(key: string, flight: Flight): Promise<CacheEntry> {
    const loadedAtMs = this.#dependencies.clock.now();
    let loaded: LoadedValue;
    try {
      loaded = await this.#graph.run(key, () => this.#loader.load(key));
    } catch (error) {
      this.#counters.localLoadErrs++;
      throw error;
    }
    this.#counters.localLoads++;
    const expiresAtMs = this.#dependencies.clock.now() + this.#ttlOf(loaded);
    const entry = { value: loaded.value, expiresAtMs, loadedAtMs };
    if (!this.#fits(entry.value) || !this.#store.canKeep(key, entry.value))
      this.#recordOversized(entry.value);
    else if (flight.isCurrent && !this.#isClosed) this.#store.keep(key, entry);
    return entry;
  }

  /** Counts an oversized value. Only the first one is logged. */
  #recordOversized(value: Uint8Array | undefined): void {
    if (this.#counters.oversized++ > 0) return;
    const limit = this.#fits(value) ? "the group's bytesMax" : "valueBytesMax";
    this.#dependencies.log?.error(`a value is too large to be cached; see ${limit}`, {
      group: this.name,
      bytes: value?.length,
    });
  }

  #fits(value: Uint8Array | undefined): boolean {
    return (value?.length ?? 0) <= this.#dependencies.maxValueBytes;
  }

  #ttlOf({ value, ttlMs }: LoadedValue): number {
    const groupTtlMs = this.#options.ttlMs ?? Number.POSITIVE_INFINITY;
    if (value === undefined) return this.#options.notFoundTtlMs ?? Math.min(groupTtlMs, 5_000);
    return ttlMs ?? groupTtlMs;
  }

  /** Fetches a value from its owner. Concurrent local callers share one fetch. */
  #fetch(owner: Owner, key: string): Promise<CacheEntry> {
    const running = this.#fetches.get(key);
    if (running !== undefined) return running;
    this.#checkLoadLimit(key);
    return this.#fetches.begin(key, (flight) =>
      inRootContext(() => this.#fetchOnce(owner, key, flight)),
    );
  }

  async #fetchOnce(owner: Owner, key: string, flight: Flight): Promise<CacheEntry> {
    const loadedAtMs = this.#dependencies.clock.now();
    const timeoutMs = (this.#options.loadTimeoutMs ?? 30_000) + fetchSlackMs;
    let response: FetchResponse;
    try {
      response = await owner.fetch(this.name, key, this.#epoch, timeoutMs);
    } catch {
      this.#counters.peerErrors++;
      this.#check(key);
      // The owner is unavailable, so load locally, unless the value has meanwhile been loaded for a
      // peer.
      return this.#store.peek(key) ?? this.#load(key);
    }
    this.#counters.loadsDeduped++;
    this.learnEpoch(response.epoch);
    const { value, failure, ttlMs } = response;
    if (failure !== undefined) {
      this.#counters.peerErrors++;
      // `notExecuted` makes a service treat an error from `load` as its own failure, whichever
      // process ran the load.
      const notExecuted = failure.code === Status.UNKNOWN;
      throw new StatusError(failure.code as StatusCode, failure.message, { notExecuted });
    }
    this.#counters.peerLoads++;
    const expiresAtMs = this.#dependencies.clock.now() + fromWireTtl(ttlMs);
    const entry = { value: value && detachBytes(value), expiresAtMs, loadedAtMs };
    if (response.mayKeep && flight.isCurrent && this.#fits(value)) this.#store.keepCopy(key, entry);
    return entry;
  }

  /** Throws a `StatusError` if the key is invalid or the group is closed. */
  #check(key: string): void {
    if (typeof key !== "string") {
      const text = `Cannot use ${typeName(key)} as a key of ${this.name}: pass a string`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    const errorPrefix = `Cannot use ${describeKey(this.name, key)}`;
    if (this.#isClosed) {
      throw new StatusError(Status.CANCELLED, `${errorPrefix}: the cache is closed`, {
        notExecuted: true,
      });
    }
    if (key.length > maxKeyLength) {
      const text = `${errorPrefix}: the key has ${key.length} characters, and the limit is ${maxKeyLength}`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    if (/\p{Surrogate}/u.test(key)) {
      const text = `${errorPrefix}: the key contains an unpaired surrogate; use toWellFormed()`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
  }

  #checkLoadLimit(key: string): void {
    const { loadsMax = 10_000 } = this.#options;
    if (this.#loads.running + this.#fetches.running < loadsMax) return;
    const state = `the group already has ${loadsMax} loads in flight`;
    const text = `Cannot load ${describeKey(this.name, key)}: ${state}; try again later`;
    throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
  }
}
