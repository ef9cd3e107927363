// Locks and leader election in Portal or etcd. It wraps the client's own locks and elections under
// a key prefix.

import { hint, Kind } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import type { KeyspaceClient } from "../../client/index.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import {
  keyOf,
  type Sync,
  type SyncLeadership,
  type SyncLock,
  type SyncOptions,
  syncRules,
} from "./sync.ts";

/** Selects the keys under which a `PortalSync` keeps its locks and elections. */
export interface PortalSyncOptions {
  /** The prefix of all keys. Default "/micro/sync/". */
  readonly prefix?: string;
}

const rules = new ComponentRules<PortalSyncOptions & CommonOptions>(
  "a PortalSync",
  { prefix: Kind.bytes, ...commonKinds },
  { ttlMs: hint("pass it to lock or lead") },
);

/** Provides locks and leader election through Portal or etcd. */
export class PortalSync implements Sync {
  readonly name = "portal";
  readonly #client: KeyspaceClient;

  /** Closing the PortalSync does not close `client`. */
  constructor(client: KeyspaceClient, options?: PortalSyncOptions);
  /** @deprecated Use `new PortalSync(client, options)`. */
  constructor(
    options: PortalSyncOptions,
    dependencies: {
      /** The store's client. Closing the PortalSync does not close it. */
      readonly client: KeyspaceClient;
    },
  );
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", first, second);
    this.#client = options.client.namespace(options.prefix ?? "/micro/sync/");
  }

  async lock(name: string, options: SyncOptions = {}): Promise<SyncLock> {
    return this.#client.lock(keyOf("lock", name), withTtl(options));
  }

  async tryLock(name: string, options: SyncOptions = {}): Promise<SyncLock | undefined> {
    return this.#client.tryLock(keyOf("lock", name), withTtl(options));
  }

  async lead(name: string, candidate: string, options: SyncOptions = {}): Promise<SyncLeadership> {
    const election = this.#client.election(keyOf("leader", name));
    return election.campaign(candidate, withTtl(options));
  }

  async leader(name: string): Promise<string | undefined> {
    return (await this.#client.election(keyOf("leader", name)).leader())?.text;
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function withTtl(rawOptions: SyncOptions): SyncOptions {
  // The client validates the remaining options.
  const own = Kind.object.accepts(rawOptions)
    ? ({ ttlMs: rawOptions.ttlMs } as SyncOptions)
    : rawOptions;
  const options = { ...rawOptions, ...syncRules.read(own) };
  const { ttlSeconds: _, ...rest } = options;
  return { ...rest, ttlMs: 1_000 * leaseSecondsOf(options, 10) };
}
