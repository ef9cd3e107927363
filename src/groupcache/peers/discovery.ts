// Peer discovery through Portal or etcd. Each peer keeps the key `{service}/{address}` on a lease
// and watches the keys of the others. A process that dies drops off the list when its lease
// expires.

import type { Logger } from "../../base/log/logger.ts";
import { Kind, OptionRules, withoutNullish } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import { parseJson } from "../../client/bytes.ts";
import { ClientKeySource, KeptKeys, type KeyspaceClient, LiveView } from "../../client/index.ts";
import type { KeyChange } from "../../client/watch/key-source.ts";
import { parseTargets } from "../../rpc/grpc/target.ts";

/** The source of a cache's peer list. Implement it to use another discovery system. */
export interface PeerDirectory {
  /**
   * Registers `address` and starts watching the peer list. Resolves after the first call to
   * `onPeers`.
   */
  register(address: string, events: PeerDirectoryEvents): Promise<PeerMembership>;
}

/** The callbacks through which a `PeerDirectory` informs the cache. */
export interface PeerDirectoryEvents {
  /**
   * Receives the full peer list, which may or may not include this process. Resolves when the cache
   * has contacted every peer.
   */
  readonly onPeers: (addresses: readonly string[]) => Promise<void>;
  /**
   * Reports that this process was missing from the list for a while, and may therefore have missed
   * invalidations.
   */
  readonly onGap: () => void;
  /** The cache's logger, for the directory's own problems. */
  readonly log: Logger;
}

/** A process's registration in a `PeerDirectory`. */
export interface PeerMembership {
  /** Removes this process from the peer list. */
  leave(): Promise<void>;
}

/** Selects the peer list that `discover` joins. */
export interface DiscoverOptions {
  /** The key prefix of the peer list. All caches with the same service name are peers. */
  readonly service: string;
  /** How long a dead process stays on the peer list. Defaults to 5,000. */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

const rules = new OptionRules<DiscoverOptions>("discover", {
  service: Kind.any,
  ttlMs: Kind.timeout,
  ttlSeconds: Kind.number,
});

/**
 * Returns a peer directory backed by Portal or etcd. The caller still owns the client and must
 * close it after the cache.
 */
export function discover(client: KeyspaceClient, rawOptions: DiscoverOptions): PeerDirectory {
  const options = withoutNullish(rules.read(rawOptions));
  const { service } = options;
  if (typeof service !== "string" || !/^(?!\/).*[^/]$/s.test(service)) {
    const text = `Cannot discover peers of ${JSON.stringify(service)}: the service must be a name that does not start or end with "/"`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return {
    async register(address, events) {
      const registration = new Registration(client, options, address, events);
      try {
        await registration.join(client, address);
        return registration;
      } catch (error) {
        await registration.leave();
        throw error;
      }
    },
  };
}

class Registration implements PeerMembership {
  readonly #keys: KeptKeys;
  readonly #prefix: string;
  readonly #ownKey: string;
  readonly #events: PeerDirectoryEvents;
  #view: LiveView | undefined;
  /** The create revision of this process's own key. */
  #createRevision = 0;
  #isReady = false;

  constructor(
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

  /**
   * Writes this process's key before reading the list. If two peers join at the same time, at least
   * one of them is then certain to see the other.
   */
  async join(client: KeyspaceClient, address: string): Promise<void> {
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
    const wasDeregistered = this.#createRevision !== 0 && revision !== this.#createRevision;
    this.#createRevision = revision;
    if (!this.#isReady) return;
    const contacted = this.#events.onPeers(this.#addresses());
    // Report the gap only after the peers know this process again, so that no further invalidation
    // is missed.
    if (wasDeregistered) void contacted.then(this.#events.onGap);
  }

  #addresses(): string[] {
    const entries = this.#view?.under(this.#prefix).values() ?? [];
    return [...entries].flatMap(({ key, value }) => {
      const address = key.slice(this.#prefix.length);
      return isPeerRecord(address, value) ? [address] : [];
    });
  }
}

/**
 * A peer's record repeats the address from its key. This excludes other programs' keys, and the peers
 * of a service such as "shop/eu" whose keys are also under "shop/".
 */
function isPeerRecord(address: string, value: Uint8Array): boolean {
  try {
    if ((parseJson(value) as { readonly address?: unknown }).address !== address) return false;
    return parseTargets(address).length > 0;
  } catch {
    return false;
  }
}
