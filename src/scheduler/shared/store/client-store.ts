// Implements Store with a Portal client, for Portal or etcd. It adds no key prefix beyond the
// client's own.

import { Status } from "../../../base/status.ts";
import type { Party } from "../../../client/client.ts";
import {
  Client,
  type Comparison,
  compare,
  hasReason,
  type KeyspaceClient,
  type Lease,
  type Operation,
  op,
  type PortalError,
} from "../../../client/index.ts";
import { ClientKeySource, toEntry } from "../../../client/watch/key-source.ts";
import { prefixes } from "../model/keys.ts";
import { isAuthError } from "./auth-errors.ts";
import type {
  Change,
  Commit,
  Condition,
  Leadership,
  Snapshot,
  SoleMember,
  Store,
  StoreLease,
} from "./store.ts";
import { checkCommit } from "./store.ts";

export interface ClientStoreOptions {
  /**
   * TTL of the election lease, which bounds the failover time after a leader dies. Default 10,000.
   */
  readonly electionTtlMs?: number;
}

/** The caller remains responsible for closing the client. */
export class ClientStore extends ClientKeySource implements Store {
  readonly #client: KeyspaceClient;
  readonly #electionTtlMs: number;
  #wasAnonymousRefused = false;

  constructor(client: KeyspaceClient, options: ClientStoreOptions = {}) {
    super(client);
    this.#client = client;
    this.#electionTtlMs = options.electionTtlMs ?? 10_000;
  }

  onBehalfOf(party: Party): Store {
    if (!(this.#client instanceof Client)) return this;
    return new ClientStore(this.#client.onBehalfOf(party), { electionTtlMs: this.#electionTtlMs });
  }

  async readKeys(keys: readonly string[]): Promise<Snapshot> {
    const { revision, results } = await this.#client
      .txn()
      .do(...keys.map((key) => op.get(key)))
      .commit();
    const found = results.flatMap((kv) => (kv === undefined ? [] : [toEntry(kv)]));
    return { revision, entries: found };
  }

  async commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<Commit> {
    checkCommit(conditions, changes);
    const result = await this.#client
      .txn()
      .when(...conditions.map(toComparison))
      .do(...changes.map(toOperation))
      .commit();
    return { committed: result.succeeded, revision: result.revision };
  }

  async grantLease(ttlMs: number): Promise<StoreLease> {
    return toStoreLease(await this.#client.lease({ ttlMs }));
  }

  async resumeLease(id: bigint): Promise<StoreLease | undefined> {
    try {
      return toStoreLease(await this.#client.leases.keepAlive(id));
    } catch (error) {
      if (hasReason(error, "leaseNotFound")) return undefined;
      throw error;
    }
  }

  async allowsAnonymous(): Promise<boolean> {
    const client = this.#client;
    // The planner asks every second, and each refused read would be a record in the audit log. On etcd,
    // the status is the worse choice, because it goes through the Raft log.
    const asksStatus = this.#wasAnonymousRefused && client instanceof Client && client.isOnPortal;
    try {
      if (asksStatus && (await client.auth.status({ token: "" })).enabled) return false;
      await client.get(prefixes.agents, { token: "" });
      this.#wasAnonymousRefused = false;
      return true;
    } catch (error) {
      if (!isAuthError(error)) throw error;
      this.#wasAnonymousRefused = true;
      return false;
    }
  }

  async readSpace(): Promise<{ usedBytes: number; quotaBytes: number } | undefined> {
    if (!(this.#client instanceof Client)) return undefined;
    try {
      const { dbSizeBytes, dbQuotaBytes } = await this.#client.maintenance.status();
      return dbQuotaBytes > 0 ? { usedBytes: dbSizeBytes, quotaBytes: dbQuotaBytes } : undefined;
    } catch (error) {
      if (isAuthError(error)) return undefined;
      throw error;
    }
  }

  async readShortage(): Promise<"disk" | "quota" | undefined> {
    if (!(this.#client instanceof Client)) return undefined;
    const { errors = [] } = (await this.#client.maintenance.status().catch(() => undefined)) ?? {};
    // A member's status has no structured form of these conditions.
    if (errors.some((error) => error.startsWith("the disk is full"))) return "disk";
    return errors.some((error) => error.includes("NOSPACE")) ? "quota" : undefined;
  }

  async readSoleMember(): Promise<SoleMember | undefined> {
    if (!(this.#client instanceof Client)) return undefined;
    try {
      const { header, members } = await this.#client.cluster.memberList();
      const [voter, ...others] = members.filter(({ isLearner }) => !isLearner);
      // A gRPC proxy lists itself, without peer URLs.
      if (others.length > 0 || !voter?.peerUrls.length) return undefined;
      const { peerUrls, clientUrls } = voter;
      return { term: header.raftTerm, peerUrls, clientUrls, hasLearners: members.length > 1 };
    } catch (error) {
      const { code } = error as PortalError;
      if (code === Status.PERMISSION_DENIED || code === Status.UNIMPLEMENTED) return undefined;
      throw error;
    }
  }

  async campaign(name: string, value: string, signal: AbortSignal): Promise<Leadership> {
    const leadership = await this.#client
      .election(name)
      .campaign(value, { signal, ttlMs: this.#electionTtlMs });
    return {
      isOurs: { key: leadership.key, createRevision: leadership.revision },
      lost: leadership.signal,
      resign: () => leadership.resign(),
    };
  }
}

function toStoreLease(lease: Lease): StoreLease {
  return {
    id: lease.id,
    get ttlMs() {
      return lease.grantedTtlMs;
    },
    get safeUntilMs() {
      return lease.expiresAtMs;
    },
    get lost() {
      return lease.signal;
    },
    renew: async () => void (await lease.renew()),
    release: () => lease.release(),
    revoke: () => lease.revoke(),
  };
}

function toComparison(condition: Condition): Comparison {
  if ("missing" in condition) return compare.missing(condition.missing);
  if ("createRevision" in condition) {
    return compare.createRevision(condition.key, "=", condition.createRevision);
  }
  return compare.modRevision(condition.key, "=", condition.modRevision);
}

function toOperation(change: Change): Operation<unknown> {
  if ("delete" in change) return op.delete(change.delete);
  const { put, value, lease } = change;
  return op.put(put, value, lease === undefined ? {} : { lease });
}
