// A registry in Portal or etcd. It uses go-micro's keys and JSON, so services of both toolkits can
// discover each other. All nodes of a process share one lease and one keep-alive stream. If the
// lease is lost, the keys are written again under a new one.

import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { Client } from "../../client/client.ts";
import { ClosedError } from "../../client/errors.ts";
import type { KeyspaceClient } from "../../client/keyspace-client.ts";
import { KeptKeys } from "../../client/lease/kept-keys.ts";
import { ClientKeySource, type KeyChange } from "../../client/watch/key-source.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { EventFeed, type WatchOptions } from "./event-hub.ts";
import { describeRegistry } from "./not-found.ts";
import { decodeRecord, encodeRecord } from "./record-json.ts";
import type { RegisterOptions, Registry, RegistryEvent, ServiceRecord } from "./registry.ts";
import { isStillListed, type NodeRecord, nodeRecords } from "./service-record.ts";
import { byVersion, changeOf } from "./service-table.ts";

/** The key prefix and default TTL of a `PortalRegistry`. */
export interface PortalRegistryOptions {
  /** The prefix of all keys. Default "/micro/registry/", as in go-micro. */
  readonly prefix?: string;
  /** The TTL of nodes that are registered without one, in milliseconds. Default 10,000. */
  readonly ttlMs?: number;
}

/** The client, clock and logger of a `PortalRegistry`. */
export interface PortalRegistryDependencies {
  /** The store's client. Closing the registry does not close it. */
  readonly client: KeyspaceClient;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of background failures. By default, nothing is logged. */
  readonly log?: Logger;
}

/** Timeout for each registry operation. */
const operationTimeoutMs = 5_000;
/** How much of that timeout may be spent waiting for watches to start. See `#afterWatches`. */
const watchStartMs = 2_500;
/** Maximum time that `close` waits for the store. The leases expire anyway. */
const closeTimeoutMs = 2_000;

const rules = new ComponentRules<PortalRegistryOptions & CommonOptions>("a PortalRegistry", {
  prefix: Kind.text,
  ttlMs: Kind.timeout,
  ...commonKinds,
});

/**
 * A registry in Portal or etcd that is compatible with go-micro.
 *
 * ```ts
 * const registry = new PortalRegistry(new Client({ endpoints: "127.0.0.1:2379" }));
 * ```
 */
export class PortalRegistry implements Registry {
  readonly name = "portal";
  readonly address?: string;
  readonly #prefix: string;
  readonly #ttlMs: number;
  readonly #client: KeyspaceClient;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #source: ClientKeySource;
  /** The leases by TTL in seconds. There is only one unless services use different TTLs. */
  readonly #leases = new Map<number, KeptKeys>();
  /** The nodes registered through this registry, each with its lease. */
  readonly #owned = new Map<string, { readonly record: NodeRecord; readonly keys: KeptKeys }>();
  readonly #feeds = new Map<EventFeed, LiveView>();
  readonly #starting = new Set<Promise<void>>();
  #isClosed = false;

  constructor(
    client: KeyspaceClient,
    options?: PortalRegistryOptions & Omit<PortalRegistryDependencies, "client">,
  );
  /** @deprecated Use `new PortalRegistry(client, options)`. */
  constructor(options: PortalRegistryOptions, dependencies: PortalRegistryDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", first, second);
    const { client } = options;
    if (client instanceof Client) this.address = client.endpoints.join(", ");
    this.#prefix = options.prefix ?? "/micro/registry/";
    this.#ttlMs = options.ttlMs ?? 10_000;
    this.#client = client;
    this.#clock = options.clock ?? systemClock;
    this.#log = (options.log ?? silentLogger).named("registry");
    this.#source = new ClientKeySource(client);
  }

  /**
   * Registers the nodes. If this rejects because the store is unreachable, registration is still
   * retried in the background until the nodes are deregistered.
   */
  async register(service: ServiceRecord, options: RegisterOptions = {}): Promise<void> {
    const records = nodeRecords(service);
    await this.#attempt(`register ${service.name}`, async () => {
      const keys = this.#keysFor(options.ttlMs ?? this.#ttlMs);
      await Promise.all(records.map((record) => this.#put(record, keys)));
    });
  }

  async deregister(service: ServiceRecord): Promise<void> {
    await this.#attempt(`deregister ${service.name}`, async () => {
      await Promise.all(
        service.nodes.map(async (node) => {
          const key = this.#prefixOf(service.name) + toKeySegment(node.id);
          const owned = this.#owned.get(key);
          if (!isStillListed(owned?.record, node)) return;
          this.#owned.delete(key);
          await owned.keys.delete(key);
        }),
      );
    });
  }

  async getService(name: string): Promise<readonly ServiceRecord[]> {
    const records = await this.#read(`find ${name}`, this.#prefixOf(name));
    return byVersion(records.filter((record) => record.name === name));
  }

  async listServices(): Promise<readonly string[]> {
    const records = await this.#read("list the services", this.#prefix);
    return [...new Set(records.map(({ name }) => name))].sort();
  }

  watch(options: WatchOptions = {}): AsyncIterable<RegistryEvent> {
    const { service } = options;
    const feed = new EventFeed(options, () => {
      void this.#feeds.get(feed)?.close();
      this.#feeds.delete(feed);
    });
    if (feed.isOver) return feed;
    if (this.#isClosed) {
      feed.end();
      return feed;
    }
    // Remember each record, because a delete event does not include the old value.
    const seen = new Map<string, NodeRecord>();
    const take = ({ type, entry: { key, value } }: KeyChange) => {
      const old = seen.get(key);
      const record = type === "put" ? this.#recordAt(key, value) : undefined;
      if (record === undefined) seen.delete(key);
      else seen.set(key, record);
      return changeOf(old, record) ?? [];
    };
    let isReady = false;
    const view = new LiveView(
      {
        prefixes: [service === undefined ? this.#prefix : this.#prefixOf(service)],
        onChange: (changes) => {
          const events = changes.flatMap(take);
          // The initial read does not produce events.
          if (isReady) for (const event of events) feed.push(event);
        },
      },
      { store: this.#source, clock: this.#clock, log: this.#log },
    );
    this.#feeds.set(feed, view);
    const starting = view.ready.then(() => {
      isReady = true;
      this.#starting.delete(starting);
    });
    this.#starting.add(starting);
    return feed;
  }

  /** Deregisters all nodes and ends all watches. Waits only briefly for an unresponsive store. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const views = [...this.#feeds.values()];
    for (const feed of [...this.#feeds.keys()]) feed.end();
    const resources = [...this.#leases.values(), ...views];
    await waitAtMost(
      this.#clock,
      closeTimeoutMs,
      Promise.all(resources.map((resource) => resource.close())),
    );
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #put(record: NodeRecord, keys: KeptKeys): Promise<void> {
    const key = this.#prefixOf(record.name) + toKeySegment(record.nodes[0].id);
    const before = this.#owned.get(key)?.keys;
    this.#owned.set(key, { record, keys });
    await keys.put(key, encodeRecord(record));
    // The key is now attached to the new lease, so this only stops the old lease from tracking it.
    if (before !== undefined && before !== keys) await before.delete(key);
  }

  #keysFor(ttlMs: number): KeptKeys {
    if (this.#isClosed) throw new ClosedError("The portal registry");
    const ttlSeconds = Math.max(1, Math.ceil(ttlMs / 1_000));
    let keys = this.#leases.get(ttlSeconds);
    if (keys === undefined) {
      keys = new KeptKeys(this.#client, {
        ttlMs: 1_000 * ttlSeconds,
        clock: this.#clock,
        log: this.#log,
      });
      this.#leases.set(ttlSeconds, keys);
    }
    return keys;
  }

  #read(action: string, prefix: string): Promise<readonly NodeRecord[]> {
    return this.#attempt(action, async () => {
      const { entries } = await this.#source.read([prefix]);
      return entries.flatMap(({ key, value }) => this.#recordAt(key, value) ?? []);
    });
  }

  /**
   * Waits for the initial read of any watch that is starting. A watch reports only changes after
   * that read. Waiting ensures that a write issued after `watch` appears in its events, and that a
   * read issued after `watch` leaves no gap before them.
   */
  async #afterWatches(): Promise<void> {
    if (this.#starting.size > 0)
      await waitAtMost(this.#clock, watchStartMs, Promise.all(this.#starting));
  }

  async #attempt<Result>(action: string, work: () => Promise<Result>): Promise<Result> {
    const failed = `Cannot ${action} in ${describeRegistry(this)}`;
    try {
      const done = this.#afterWatches().then(async () => ({ result: await work() }));
      const outcome = await waitAtMost(this.#clock, operationTimeoutMs, done);
      if (outcome !== undefined) return outcome.result;
    } catch (error) {
      if (!(error instanceof StatusError) || error instanceof ClosedError) throw error;
      throw new StatusError(error.code, `${failed}: ${error.message}`, { cause: error });
    }
    throw new StatusError(
      Status.UNAVAILABLE,
      `${failed}: no answer within ${operationTimeoutMs} ms`,
    );
  }

  /**
   * Decodes a node's record. Returns undefined for other data, and for a record that is not directly
   * under its service's prefix, such as that of a registry whose prefix is nested in this one.
   */
  #recordAt(key: string, value: Uint8Array): NodeRecord | undefined {
    const record = decodeRecord(value);
    const directory = key.slice(0, key.lastIndexOf("/") + 1);
    return record && directory === this.#prefixOf(record.name) ? record : undefined;
  }

  /** Returns the key prefix of a service's nodes. */
  #prefixOf(service: string): string {
    return `${this.#prefix}${toKeySegment(service)}/`;
  }
}

/** Replaces slashes, which separate the segments of a key. */
function toKeySegment(name: string): string {
  return name.replaceAll("/", "-");
}
