// Peers that find each other through Portal or etcd: each has a key `{service}/{address}` on a lease, and follows the
// others'. A process that dies is off the list when its lease ends.

import type { Logger } from "../base/log/logger.ts";
import { LenientRules } from "../base/options/lenient-rules.ts";
import { Kind, withoutNullish } from "../base/options/option-rules.ts";
import { leaseSecondsOf } from "../base/options/ttl.ts";
import { Status, StatusError } from "../base/status.ts";
import { ClientKeySource, KeptKeys, type KeyspaceClient, LiveView } from "../client/index.ts";
import type { KeyChange } from "../client/watch/key-source.ts";

/** Where a cache learns of its peers. Write one of your own for another directory. */
export interface PeerDirectory {
  /** Makes `address` known and follows the list. Resolves after the first `onPeers`. */
  register(address: string, events: PeerDirectoryEvents): Promise<PeerMembership>;
}

export interface PeerDirectoryEvents {
  /** All that are on the list, with or without this process. Resolves when the cache has greeted them. */
  readonly onPeers: (addresses: readonly string[]) => Promise<void>;
  /** This process was off the list for a while, and so was not told of all changes. */
  readonly onGap: () => void;
  readonly log: Logger;
}

export interface PeerMembership {
  /** Resolves when this process is off the list. */
  leave(): Promise<void>;
}

export interface DiscoverOptions {
  /** The first part of the keys. All caches of one service are peers. */
  readonly service: string;
  /** How long a process that died stays on the list. Default 5,000. */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

const rules = new LenientRules<DiscoverOptions>("discover", {
  service: Kind.any,
  ttlMs: Kind.timeout,
  ttlSeconds: Kind.number,
});

/** The client stays yours: close it after the cache. */
export function discover(client: KeyspaceClient, given: DiscoverOptions): PeerDirectory {
  const options = withoutNullish(rules.read(given));
  const { service } = options;
  if (typeof service !== "string" || !/^(?!\/).*[^/]$/s.test(service)) {
    const text = `Cannot discover peers of ${JSON.stringify(service)}: name a service, without "/" at its ends`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return {
    register: (address, events) => Registration.open(client, options, address, events),
  };
}

class Registration implements PeerMembership {
  readonly #keys: KeptKeys;
  readonly #prefix: string;
  readonly #ownKey: string;
  readonly #events: PeerDirectoryEvents;
  #view: LiveView | undefined;
  /** Of this process's own key. */
  #createRevision = 0;
  #isReady = false;

  static async open(
    client: KeyspaceClient,
    options: DiscoverOptions,
    address: string,
    events: PeerDirectoryEvents,
  ): Promise<Registration> {
    const registration = new Registration(client, options, address, events);
    try {
      await registration.#join(client, address);
      return registration;
    } catch (error) {
      await registration.leave();
      throw error;
    }
  }

  private constructor(
    client: KeyspaceClient,
    options: DiscoverOptions,
    address: string,
    events: PeerDirectoryEvents,
  ) {
    this.#keys = new KeptKeys(client, {
      ttlMs: 1_000 * leaseSecondsOf(options, 5),
      log: events.log,
    });
    this.#prefix = `${options.service}/`;
    this.#ownKey = this.#prefix + address;
    this.#events = events;
  }

  async leave(): Promise<void> {
    await this.#view?.close();
    await this.#keys.close();
  }

  /** First its own key, then the list: of two that join at the same time one sees the other for certain. */
  async #join(client: KeyspaceClient, address: string): Promise<void> {
    await this.#keys.put(this.#ownKey, JSON.stringify({ address }));
    this.#view = new LiveView(
      { prefixes: [this.#prefix], onChange: (changes) => this.#onChange(changes) },
      { store: new ClientKeySource(client), log: this.#events.log },
    );
    await this.#view.ready;
    this.#isReady = true;
    await this.#events.onPeers(this.#addresses());
  }

  #onChange(changes: readonly KeyChange[]): void {
    const own = changes.findLast(({ type, entry }) => type === "put" && entry.key === this.#ownKey);
    const revision = own?.entry.createRevision ?? this.#createRevision;
    const wasAway = this.#createRevision !== 0 && revision !== this.#createRevision;
    this.#createRevision = revision;
    if (!this.#isReady) return;
    const greeted = this.#events.onPeers(this.#addresses());
    // Only now everybody knows again that this process is there.
    if (wasAway) void greeted.then(this.#events.onGap);
  }

  #addresses(): string[] {
    const keys = this.#view?.under(this.#prefix).keys() ?? [];
    return [...keys].map((key) => key.slice(this.#prefix.length));
  }
}
