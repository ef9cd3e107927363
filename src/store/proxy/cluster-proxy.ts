// Cluster through the proxy. Clients ask MemberList where to go next: they are told of the proxies, not of the members
// behind them, unless --advertise-client-url is empty. With --resolver-prefix all proxies write their address under a
// prefix, with a lease, and read there who the others are.

import { hostname } from "node:os";
import type { Logger } from "../../base/log/logger.ts";
import { Client, ClientKeySource, KeptKeys, LiveView } from "../../client/index.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { RawUnaryHandler } from "../../rpc/grpc/types.ts";
import { MemberListResponse } from "../../wire/generated/rpc.ts";
import { answerWith, unaryRelay } from "./relay.ts";
import type { Upstream } from "./upstream.ts";

export interface ClusterProxyOptions {
  /** "": MemberList is the cluster's own. */
  readonly advertised: string;
  /** "": the proxy stays by itself. */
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

  /** Takes MemberList when there are proxies to tell of; the rest is passed on. */
  memberListHandler(): RawUnaryHandler {
    const { upstream } = this.#dependencies;
    if (this.#options.advertised === "") return unaryRelay(upstream, path, { isRead: true });
    return (call) => answerWith(call, Promise.resolve(this.#memberList()));
  }

  /** Takes the address back, so that nobody comes here any more. */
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

/** Keeps this proxy's address under the prefix, and follows who is there. */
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
      () => undefined, // Logged, and tried again.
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

/** What a proxy has written, as etcd's client writes it for its resolver. */
function memberOf(value: Uint8Array): ProxyMember[] {
  try {
    const { Addr, Metadata } = JSON.parse(Buffer.from(value).toString()) as Record<string, unknown>;
    const { name } = JSON.parse(String(Metadata)) as Record<string, unknown>;
    return typeof Addr === "string" ? [{ name: String(name ?? ""), address: Addr }] : [];
  } catch {
    return [];
  }
}
