// This process's part of a group: where a value comes from, and what becomes of changes. A value that may be old is never kept: every
// change detaches the loads that are under way. docs/groupcache.md has the rules that this adds up to.

import { isUtf8 } from "node:buffer";
import { inRootContext } from "../base/async/call-context.ts";
import { asBuffer } from "../base/bytes.ts";
import { toJson } from "../base/encoding/strict-json.ts";
import { type GivenBytes, typeName } from "../base/encoding/to-bytes.ts";
import type { Logger } from "../base/log/logger.ts";
import { insteadOf, LenientRules } from "../base/options/lenient-rules.ts";
import { Kind } from "../base/options/option-rules.ts";
import { ttlOptions } from "../base/options/ttl.ts";
import { Status, type StatusCode, StatusError } from "../base/status.ts";
import type { Clock } from "../io/time/clock.ts";
import { Change, type FetchResponse } from "../wire/generated/groupcache.ts";
import type { CacheEntry } from "./entries.ts";
import { type Flight, Flights } from "./flights.ts";
import type { Group, GroupOptions, SetOptions } from "./group.ts";
import { GroupCounters, type GroupStats } from "./group-stats.ts";
import { fromWireTtl, GroupStore, toWireTtl } from "./group-store.ts";
import { checkTtl, type LoadedValue, Loader, nameOf, ownBytes, ownValue } from "./loader.ts";

/** Another process that owns a key. */
export interface Owner {
  /** Rejects when there is no way to it, or when it does not know the group. */
  fetch(groupname: string, key: string, epoch: number, timeoutMs: number): Promise<FetchResponse>;
}

/** What a group needs of the other peers. */
export interface GroupPeers {
  /** Undefined: this process. */
  ownerOf(groupName: string, key: string): Owner | undefined;
  /** See GroupStoreDependencies. */
  trustedFromMs(nowMs: number): number;
  /** Resolves when all peers that can be reached have acted on it. Only `owner` is told of the change's entry. */
  tell(change: Change, owner?: Owner): Promise<void>;
}

export interface GroupDependencies {
  readonly clock: Clock;
  readonly peers: GroupPeers;
  readonly log?: Logger;
  readonly valueBytesMax: number;
  readonly copiesSettleMs: number;
}

export const defaultMaxGroupBytes = 64 * 1024 * 1024;
const maxKeyLength = 32 * 1024;
/** What the way to the owner and back may take beyond loading. */
const fetchSlackMs = 5_000;

const setRules = new LenientRules<SetOptions>(
  "set",
  { ttlMs: Kind.any },
  { ttl: insteadOf("ttlMs"), ttlSeconds: insteadOf("ttlMs") },
);

export class LocalGroup implements Group {
  readonly name: string;
  readonly #options: GroupOptions;
  readonly #dependencies: GroupDependencies;
  readonly #loader: Loader;
  readonly #store: GroupStore;
  /** Loads by this process, for itself and for peers. They wait for no peer: rings that disagree can not deadlock. */
  readonly #loads = new Flights<CacheEntry>();
  /** What this process's own callers wait for from other peers. */
  readonly #fetches = new Flights<CacheEntry>();
  readonly #counters = new GroupCounters();
  /** How often the whole group was removed. */
  #epoch = 0;
  #isClosed = false;

  /** For GroupCache. */
  constructor(name: string, options: GroupOptions, dependencies: GroupDependencies) {
    this.name = name;
    this.#options = options;
    this.#dependencies = dependencies;
    const { load, loadTimeoutMs: timeoutMs = 30_000 } = options;
    const { bytesMax = defaultMaxGroupBytes, eviction = "lru" } = options;
    const { clock, peers, copiesSettleMs } = dependencies;
    const cannot = `Cannot make the group ${JSON.stringify(name)}`;
    if (typeof load !== "function") {
      const text = `${cannot}: its load is ${typeName(load)}; give a function`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    checkTtl(options.ttlMs, cannot);
    checkTtl(options.notFoundTtlMs, cannot);
    this.#loader = new Loader({ load, groupName: name, timeoutMs }, clock);
    this.#store = new GroupStore(
      { bytesMax, eviction, copiesSettleMs },
      { clock, trustedFromMs: (nowMs) => peers.trustedFromMs(nowMs) },
    );
  }

  get stats(): GroupStats {
    return { ...this.#counters, main: this.#store.main, copies: this.#store.copies };
  }

  /** For peers: what is kept. */
  get store(): GroupStore {
    return this.#store;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** How often the whole group was removed, as far as this process knows. */
  get epoch(): number {
    return this.#epoch;
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    this.#counters.gets++;
    const entry = this.#store.find(key);
    if (entry !== undefined) {
      this.#counters.hits++;
      return entry.value;
    }
    this.#check(key);
    this.#counters.loads++;
    const owner = this.#dependencies.peers.ownerOf(this.name, key);
    if (owner === undefined) return (await this.#load(key)).value;
    return (await this.#fetch(owner, key)).value;
  }

  async getText(key: string): Promise<string | undefined> {
    const value = await this.get(key);
    if (value === undefined) return undefined;
    if (isUtf8(value)) return asBuffer(value).toString();
    const text = `Cannot read ${nameOf(this.name, key)} as text: it is not UTF-8; use get`;
    throw new StatusError(Status.DATA_LOSS, text);
  }

  async getJson<Value = unknown>(key: string): Promise<Value | undefined> {
    const json = await this.getText(key);
    try {
      return json === undefined ? undefined : (JSON.parse(json.replace(/^\uFEFF/, "")) as Value);
    } catch (cause) {
      const text = `Cannot read ${nameOf(this.name, key)} as JSON: write it with toJson or setJson`;
      throw new StatusError(Status.DATA_LOSS, text, { cause });
    }
  }

  async set(key: string, value: GivenBytes, options: SetOptions = {}): Promise<void> {
    this.#check(key);
    const cannot = `Cannot set ${nameOf(this.name, key)}`;
    const bytes = ownValue(value, cannot);
    const ttlMs =
      checkTtl(setRules.read(ttlOptions(options ?? {})).ttlMs, cannot) ??
      this.#options.ttlMs ??
      Number.POSITIVE_INFINITY;
    if (this.#fits(bytes) && !this.#store.canKeep(key, bytes)) this.#noteOversized(bytes);
    if (this.#fits(bytes))
      return this.#change({ key, entry: { key, value: bytes, ttlMs: toWireTtl(ttlMs) } });
    // The source has the new value, so the old one is wrong in any case.
    await this.#change({ key });
    const state = `its value has ${bytes.length} bytes, and ${this.#dependencies.valueBytesMax} are allowed`;
    throw new StatusError(
      Status.RESOURCE_EXHAUSTED,
      `${cannot}: ${state}; see the option valueBytesMax`,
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

  /** For peers, which take this process for the owner. */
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
    // Who is cut off from a peer may not know of its changes.
    const isInTouch = this.#dependencies.peers.trustedFromMs(nowMs) === Number.NEGATIVE_INFINITY;
    return {
      value: entry.value,
      ttlMs: toWireTtl(entry.expiresAtMs - nowMs),
      mayKeep: found.isSettled && isInTouch && this.#fits(entry.value),
      epoch: this.#epoch,
      failure: undefined,
    };
  }

  /** A change by this process or a peer, in its first round, or in its second, with `onlyCopies`. */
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

  /** Whoever has missed the removal of the group hears of it with the next value. */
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
    await peers.tell(change, owner);
    const second = { ...withoutEntry, onlyCopies: true };
    this.apply(second);
    await peers.tell(second);
  }

  /** By this process, once for all who want it. */
  #load(key: string): Promise<CacheEntry> {
    const running = this.#loads.get(key);
    if (running !== undefined) return running;
    this.#checkRoom(key);
    this.#counters.loadsDeduped++;
    // Others wait for it as well: it is no part of the call that happens to begin it.
    return this.#loads.begin(key, (flight) => inRootContext(() => this.#loadOnce(key, flight)));
  }

  async #loadOnce(key: string, flight: Flight): Promise<CacheEntry> {
    const loadedAtMs = this.#dependencies.clock.now();
    let loaded: LoadedValue;
    try {
      loaded = await this.#loader.load(key);
    } catch (error) {
      this.#counters.localLoadErrs++;
      throw error;
    }
    this.#counters.localLoads++;
    const expiresAtMs = this.#dependencies.clock.now() + this.#ttlOf(loaded);
    const entry = { value: loaded.value, expiresAtMs, loadedAtMs };
    if (!this.#fits(entry.value) || !this.#store.canKeep(key, entry.value))
      this.#noteOversized(entry.value);
    else if (flight.isCurrent && !this.#isClosed) this.#store.keep(key, entry);
    return entry;
  }

  /** Told once; the counter has the rest. */
  #noteOversized(value: Uint8Array | undefined): void {
    if (this.#counters.oversized++ > 0) return;
    const limit = this.#fits(value) ? "the group's bytesMax" : "valueBytesMax";
    this.#dependencies.log?.error(`a value is too large to be kept; see ${limit}`, {
      group: this.name,
      bytes: value?.length,
    });
  }

  #fits(value: Uint8Array | undefined): boolean {
    return (value?.length ?? 0) <= this.#dependencies.valueBytesMax;
  }

  #ttlOf({ value, ttlMs }: LoadedValue): number {
    const groupTtlMs = this.#options.ttlMs ?? Number.POSITIVE_INFINITY;
    if (value === undefined) return this.#options.notFoundTtlMs ?? Math.min(groupTtlMs, 5_000);
    return ttlMs ?? groupTtlMs;
  }

  /** From its owner, once for all callers of this process. */
  #fetch(owner: Owner, key: string): Promise<CacheEntry> {
    const running = this.#fetches.get(key);
    if (running !== undefined) return running;
    this.#checkRoom(key);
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
      // Meanwhile it may have been loaded for a peer.
      return this.#store.peek(key) ?? this.#load(key);
    }
    this.#counters.loadsDeduped++;
    this.learnEpoch(response.epoch);
    const { value, failure, ttlMs } = response;
    if (failure !== undefined) {
      this.#counters.peerErrors++;
      // So a service takes what `load` has thrown for its own fault, in whichever process that was.
      const notExecuted = failure.code === Status.UNKNOWN;
      throw new StatusError(failure.code as StatusCode, failure.message, { notExecuted });
    }
    this.#counters.peerLoads++;
    const expiresAtMs = this.#dependencies.clock.now() + fromWireTtl(ttlMs);
    const entry = { value: value && ownBytes(value), expiresAtMs, loadedAtMs };
    if (response.mayKeep && flight.isCurrent && this.#fits(value)) this.#store.keepCopy(key, entry);
    return entry;
  }

  /** Throws a StatusError when nothing can be done with the key. */
  #check(key: string): void {
    if (typeof key !== "string") {
      const text = `Cannot use ${typeName(key)} as a key of ${this.name}: give text`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    const cannot = `Cannot use ${nameOf(this.name, key)}`;
    if (this.#isClosed) {
      throw new StatusError(Status.CANCELLED, `${cannot}: the cache is closed`, {
        notExecuted: true,
      });
    }
    if (key.length > maxKeyLength) {
      const text = `${cannot}: the key has ${key.length} characters, and ${maxKeyLength} are allowed`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    if (/\p{Surrogate}/u.test(key)) {
      const text = `${cannot}: half a character is in the key; use toWellFormed()`;
      throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
  }

  #checkRoom(key: string): void {
    const { loadsMax = 10_000 } = this.#options;
    if (this.#loads.running + this.#fetches.running < loadsMax) return;
    const state = `${loadsMax} values of the group are on their way already`;
    const text = `Cannot load ${nameOf(this.name, key)}: ${state}; try again later`;
    throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
  }
}
