// The proxy's MemberList. Clients use it to discover endpoints, so it lists the proxies instead of
// the members, unless `--advertise-client-url` is empty. With `--resolver-prefix`, each proxy
// registers its address under that prefix with a lease and finds the other proxies there.

import { hostname } from "node:os";
import type { Logger } from "../../base/log/logger.ts";
import { Client, ClientKeySource, KeptKeys, LiveView } from "../../client/index.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { RawUnaryHandler } from "../../rpc/grpc/server-types.ts";
import { MemberListResponse } from "../../wire/generated/rpc.ts";
import { answerWith, unaryRelay } from "./relay.ts";
import type { Upstream } from "./upstream.ts";

export interface ClusterProxyOptions {
  /** The address that this proxy advertises. If it is "", MemberList is relayed to the cluster. */
  readonly advertised: string;
  /** The key prefix under which proxies register. If it is "", the proxy lists only itself. */
  readonly resolverPrefix: string;
  readonly resolverTtlSeconds: number;
}

interface ClusterProxyDependencies {
  readonly upstream: Upstream;
  readonly clock: Clock;
  readonly log: Logger;
}

interface ProxyMember {
  readonly name: string;
  readonly address: string;
}

const path = "/etcdserverpb.Cluster/MemberList";

export class ClusterProxy {
  readonly #options: ClusterProxyOptions;
  readonly #dependencies: ClusterProxyDependencies;
  readonly #listed: ListedProxies | undefined;

  constructor(options: ClusterProxyOptions, dependencies: ClusterProxyDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#listed =
      options.resolverPrefix === "" ? undefined : new ListedProxies(options, dependencies);
  }

  /** Returns the MemberList handler, which relays the call if the proxy advertises no address. */
  memberListHandler(): RawUnaryHandler {
    const { upstream } = this.#dependencies;
    if (this.#options.advertised === "") return unaryRelay(upstream, path, { isRead: true });
    return (call) => answerWith(call, Promise.resolve(this.#memberList()));
  }

  /** Deregisters this proxy so that clients stop discovering it. */
  async close(): Promise<void> {
    await this.#listed?.close();
  }

  #memberList(): Uint8Array {
    const own = { name: hostname(), address: this.#options.advertised };
    const listed = this.#listed?.members ?? [];
    const known = listed.length > 0 ? listed : [own];
    const members = known.map(({ name, address }) => ({ name, clientURLs: [address] }));
    return MemberListResponse.encode(MemberListResponse.fromPartial({ members })).finish();
  }
}

/** Keeps this proxy registered under the prefix and watches the registrations of the others. */
class ListedProxies {
  readonly #prefix: string;
  readonly #client: Client;
  readonly #own: KeptKeys;
  readonly #view: LiveView;

  constructor(options: ClusterProxyOptions, { upstream, clock, log }: ClusterProxyDependencies) {
    const { advertised, resolverPrefix, resolverTtlSeconds } = options;
    const client = new Client({ timeoutMs: 5_000 }, { transport: upstream.transport });
    this.#prefix = `${resolverPrefix}/`;
    this.#client = client;
    this.#own = new KeptKeys(client, { ttlMs: resolverTtlSeconds * 1000, clock, log });
    this.#view = new LiveView(
      { prefixes: [this.#prefix] },
      { store: new ClientKeySource(client), clock, log },
    );
    const value = { Op: 0, Addr: advertised, Metadata: JSON.stringify({ name: hostname() }) };
    const fields = { prefix: resolverPrefix, addr: advertised, "lease-ttl": resolverTtlSeconds };
    this.#own.put(this.#prefix + advertised, JSON.stringify(value)).then(
      () => log.info("registered session with lease", fields),
      () => undefined, // The failure is already logged, and the put is retried.
    );
  }

  get members(): readonly ProxyMember[] {
    const entries = [...this.#view.under(this.#prefix).values()];
    return entries.sort((a, b) => (a.key < b.key ? -1 : 1)).flatMap(({ value }) => memberOf(value));
  }

  async close(): Promise<void> {
    await Promise.all([this.#own.close(), this.#view.close()]);
    await this.#client.close();
  }
}

/**
 * Parses a registration in the format of etcd's naming resolver. Returns an empty list if it is
 * malformed.
 */
function memberOf(value: Uint8Array): ProxyMember[] {
  try {
    const { Addr, Metadata } = JSON.parse(Buffer.from(value).toString()) as Record<string, unknown>;
    const { name } = JSON.parse(String(Metadata)) as Record<string, unknown>;
    return typeof Addr === "string" ? [{ name: String(name ?? ""), address: Addr }] : [];
  } catch {
    return [];
  }
}
