// etcd's v3 discovery protocol, with which the members of a new cluster find each other through an
// existing cluster. Each member registers its name and peer URLs under the cluster's token, and
// waits until the configured number of members have registered. The keys and messages match etcd's,
// so that Portal and etcd can be mixed on either side.

import { Backoff } from "../../../base/async/backoff.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { NamedMember } from "./bootstrap.ts";

/**
 * A client of the cluster that acts as the discovery service. Requests reject if that cluster is
 * unreachable.
 */
export interface Registry {
  get(key: string): Promise<string | undefined>;
  put(key: string, value: string): Promise<void>;
  /** Returns all keys that start with `prefix`. */
  list(
    prefix: string,
  ): Promise<
    readonly { readonly key: string; readonly value: string; readonly createRevision: number }[]
  >;
  close(): Promise<void>;
}

export interface DiscoveryDependencies {
  readonly registry: Registry;
  readonly token: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal?: AbortSignal | undefined;
}

/**
 * A permanent discovery failure, such as a missing size key or a full cluster. Retrying does not
 * help.
 */
export class DiscoveryError extends Error {
  override readonly name = "DiscoveryError";
}

interface Registered {
  readonly key: string;
  readonly text: string;
  readonly createRevision: number;
}

/** Interval between checks for newly registered members. */
const pollMs = 500;
const maxBackoffMs = 256_000;

/**
 * Registers this member and resolves to all members of the new cluster, including this one. Rejects
 * with a DiscoveryError.
 */
export async function discoverMembers(
  own: NamedMember,
  ownId: bigint,
  dependencies: DiscoveryDependencies,
): Promise<readonly NamedMember[]> {
  const lookup = new Lookup(ownId, dependencies);
  try {
    const text = own.peerUrls.map((url) => `${own.name}=${url}`).join(",");
    const members = await lookup.join(text);
    dependencies.log.info("discovery joined cluster successfully", { cluster: members });
    return parseMembers(members);
  } catch (error) {
    dependencies.log.error("discovery failed to join cluster", { error });
    throw error;
  }
}

class Lookup {
  readonly #dependencies: DiscoveryDependencies;
  readonly #prefix: string;
  readonly #ownKey: string;

  constructor(ownId: bigint, dependencies: DiscoveryDependencies) {
    this.#dependencies = dependencies;
    this.#prefix = `/_etcd/registry/${dependencies.token}/members`;
    this.#ownKey = `${this.#prefix}/${ownId.toString(16)}`;
  }

  async join(text: string): Promise<string> {
    const { registry, log, clock, signal } = this.#dependencies;
    const size = await this.#withRetries("cluster status check", () => this.#size());
    this.#checkNotFull(await this.#listRegistered(), size);
    await this.#withRetries("register member itself", () => registry.put(this.#ownKey, text));
    log.info("register member itself successfully", { memberKey: this.#ownKey, memberInfo: text });
    let found = await this.#listRegistered();
    this.#checkNotFull(found, size);
    if (found.length < size) {
      log.info("waiting for peers from discovery service", {
        clusterSize: size,
        "found-peers": found.length,
      });
    }
    while (found.length < size) {
      await delay(clock, pollMs);
      signal?.throwIfAborted();
      found = await this.#listRegistered();
    }
    log.info("found all needed peers from discovery service", {
      clusterSize: size,
      "found-peers": found.length,
    });
    return found
      .slice(0, size)
      .map((member) => member.text)
      .join(",");
  }

  async #size(): Promise<number> {
    const { registry, token } = this.#dependencies;
    const text = await registry.get(`/_etcd/registry/${token}/_config/size`);
    if (text === undefined) throw new DiscoveryError("discovery: size key not found");
    const size = /^\+?\d+$/.test(text) ? Number(text) : 0;
    if (!Number.isSafeInteger(size) || size <= 0) {
      throw new DiscoveryError("discovery: size key is bad");
    }
    return size;
  }

  /** Returns the members that have registered so far, in registration order. */
  #listRegistered(): Promise<Registered[]> {
    const { registry, log } = this.#dependencies;
    return this.#withRetries("cluster status check", async () => {
      const found: Registered[] = [];
      for (const { key, value, createRevision } of await registry.list(`${this.#prefix}/`)) {
        const text = value.trim();
        if (text.includes("=")) found.push({ key: key.trim(), text, createRevision });
        else log.warn("invalid peer info returned from discovery service", { memberKey: key });
      }
      return found.sort((a, b) => a.createRevision - b.createRevision);
    });
  }

  #checkNotFull(found: readonly Registered[], size: number): void {
    const at = found.findIndex((member) => member.key === this.#ownKey);
    if (at >= size || (at < 0 && found.length >= size)) {
      throw new DiscoveryError("discovery: cluster is full");
    }
  }

  /**
   * Retries a request while the registry is unreachable, with exponential backoff that starts at 2
   * s.
   */
  async #withRetries<Result>(step: string, request: () => Promise<Result>): Promise<Result> {
    const { log, clock, signal } = this.#dependencies;
    const backoff = new Backoff({ initialMs: 2_000, maxMs: maxBackoffMs });
    for (;;) {
      signal?.throwIfAborted();
      try {
        return await request();
      } catch (error) {
        if (error instanceof DiscoveryError) throw error;
        log.warn("retry connecting to discovery service", { reason: step, error });
      }
      await delay(clock, backoff.nextDelayMs(), signal);
    }
  }
}

/**
 * Parses a list in the format of --initial-cluster. For example, "a=http://1,a=http://2,b=http://3"
 * gives two members.
 */
function parseMembers(text: string): readonly NamedMember[] {
  const members = new Map<string, string[]>();
  for (const part of text.split(",")) {
    const equals = part.indexOf("=");
    if (equals <= 0) throw new DiscoveryError("discovery: invalid peer URL");
    const name = part.slice(0, equals);
    members.set(name, [...(members.get(name) ?? []), part.slice(equals + 1)]);
  }
  return [...members].map(([name, peerUrls]) => ({ name, peerUrls }));
}
