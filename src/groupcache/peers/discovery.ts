// Peer discovery through Portal or etcd. Each peer keeps a key on a lease and watches the keys of the
// others. A process that dies drops off the list when its lease expires.
//
// There are two lists, and a peer reads both. It registers under `{service}/` until it sees other data
// there, and from then on under `/groupcache/{service}/`. Releases up to 0.5.0 read only the first
// list, and so does a peer whose role does not permit the second. While such a peer is registered,
// the others keep a key in the first list too.

import type { Logger } from "../../base/log/logger.ts";
import { Kind, OptionRules, withoutNullish } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import { hasReason } from "../../client/errors.ts";
import { compare, KeptKeys, type KeyspaceClient, op } from "../../client/index.ts";
import { type OwnKeyChange, PeerList } from "./peer-list.ts";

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
  /** The name of the peer list. All caches with the same service name are peers. */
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
        await registration.join(client);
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
  readonly #address: string;
  readonly #servicePrefix: string;
  readonly #libraryPrefix: string;
  readonly #events: PeerDirectoryEvents;
  /** The prefixes under which this process keeps a key. */
  readonly #registered = new Set<string>();
  #serviceList: PeerList | undefined;
  #libraryList: PeerList | undefined;
  #readsBothLists = false;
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
    this.#address = address;
    this.#servicePrefix = `${options.service}/`;
    this.#libraryPrefix = `/groupcache/${options.service}/`;
    this.#events = events;
  }

  async leave(): Promise<void> {
    await Promise.all(this.#lists.map((list) => list.close()));
    await this.#keys.close();
  }

  /**
   * Reads a list at least up to this process's own key. If two peers join it at the same time, at
   * least one of them is then certain to see the other.
   */
  async join(client: KeyspaceClient): Promise<void> {
    const address = this.#address;
    const open = (prefix: string, onChange: (key: OwnKeyChange) => void) =>
      new PeerList({ prefix, address, onChange }, { client, log: this.#events.log });
    this.#readsBothLists = await mayUse(client, this.#libraryPrefix, address);
    // Report a missing permission here, because the list would retry its read forever.
    await client.get(this.#servicePrefix + address);
    this.#serviceList = open(this.#servicePrefix, (key) => this.#onChange(key !== "unchanged"));
    await this.#serviceList.ready;
    await this.#updateKeys();
    await this.#serviceList.catchUp();
    if (this.#readsBothLists) {
      // The move to this list leaves no gap, because the other key remains until it is complete.
      this.#libraryList = open(this.#libraryPrefix, (key) => this.#onChange(key === "recreated"));
      await this.#libraryList.ready;
    }
    this.#isReady = true;
    await this.#updateKeys();
    await this.#events.onPeers(this.#addresses());
  }

  get #lists(): PeerList[] {
    return [this.#libraryList, this.#serviceList].filter((list) => list !== undefined);
  }

  #onChange(hasRejoined: boolean): void {
    if (!this.#isReady) return;
    // `KeptKeys` logs a failed write and retries it.
    void this.#updateKeys().catch(() => undefined);
    const contacted = this.#events.onPeers(this.#addresses());
    // Report the gap only after the peers know this process again, so that no further invalidation
    // is missed.
    if (hasRejoined) void contacted.then(this.#events.onGap);
  }

  async #updateKeys(): Promise<void> {
    const { hasSeenOtherData, peers } = this.#serviceList as PeerList;
    const movesOut = this.#readsBothLists && hasSeenOtherData;
    const hasArrived = this.#libraryList?.peers.some(({ address }) => address === this.#address);
    const isMoving = this.#registered.has(this.#servicePrefix) && !hasArrived;
    const isNeeded = peers.some((peer) => !peer.readsBothLists);
    await Promise.all([
      this.#setKey(this.#libraryPrefix, movesOut),
      this.#setKey(this.#servicePrefix, !movesOut || isMoving || isNeeded),
    ]);
  }

  async #setKey(prefix: string, isWanted: boolean): Promise<void> {
    if (isWanted === this.#registered.has(prefix)) return;
    const address = this.#address;
    if (this.#registered.delete(prefix)) return this.#keys.delete(prefix + address);
    this.#registered.add(prefix);
    const record = { address, ...(this.#readsBothLists && { readsBothLists: true }) };
    await this.#keys.put(prefix + address, JSON.stringify(record));
  }

  #addresses(): string[] {
    return [...new Set(this.#lists.flatMap(({ peers }) => peers.map(({ address }) => address)))];
  }
}

/**
 * Reports whether the client may read a list and register in it. The store checks the permissions for
 * all operations of a transaction, even though this one's condition is never true.
 */
async function mayUse(client: KeyspaceClient, prefix: string, address: string): Promise<boolean> {
  const key = prefix + address;
  const never = client.txn().when(compare.modRevision(key, "<", 0));
  try {
    await never.do(op.put(key, ""), op.getAll({ prefix })).commit({ repeatable: true });
    return true;
  } catch (error) {
    if (hasReason(error, "permissionDenied")) return false;
    throw error;
  }
}
