// Cluster through the proxy. Clients ask MemberList where to go next: they are told of the proxies, not of the members
// behind them, unless --advertise-client-url is empty. With --resolver-prefix all proxies write their address under a
// prefix, with a lease, and read there who the others are.

import { hostname } from "node:os";
import type { Logger } from "../base/log.ts";
import type { Clock, Timer } from "../io/clock.ts";
import { delay } from "../io/delay.ts";
import type { GrpcServer } from "../rpc/grpc/server/server.ts";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
  MemberListResponse,
  PutRequest,
  RangeRequest,
  RangeResponse,
} from "../wire/generated/rpc.ts";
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
const retryMs = 1_000;
/** How old the list of the other proxies may be. */
const refreshMs = 1_000;

export class ClusterProxy {
  readonly #options: ClusterProxyOptions;
  readonly #dependencies: ClusterProxyDependencies;
  #others: readonly ProxyMember[] = [];
  #refreshTimer: Timer | undefined;
  #leaseId = 0n;
  #isClosed = false;

  constructor(options: ClusterProxyOptions, dependencies: ClusterProxyDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    if (options.resolverPrefix === "") return;
    void this.#stayRegistered();
    this.#scheduleRefresh(0);
  }

  /** Takes MemberList when there are proxies to tell of; the rest is passed on. */
  register(server: GrpcServer): void {
    const { upstream } = this.#dependencies;
    if (this.#options.advertised === "") {
      server.addRawUnary(path, unaryRelay(upstream, path, { isRead: true }));
      return;
    }
    server.addRawUnary(path, (call) => {
      answerWith(call, Promise.resolve(this.#memberList()));
    });
  }

  /** Takes the address back, so that nobody comes here any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#refreshTimer?.cancel();
    if (this.#leaseId === 0n) return;
    const request = LeaseRevokeRequest.encode({ ID: this.#leaseId }).finish();
    await this.#ask("/etcdserverpb.Lease/LeaseRevoke", request).catch(() => undefined);
  }

  #memberList(): Uint8Array {
    const own = { name: hostname(), address: this.#options.advertised };
    const known = this.#others.length > 0 ? this.#others : [own];
    const members = known.map(({ name, address }) => ({ name, clientURLs: [address] }));
    return MemberListResponse.encode(MemberListResponse.fromPartial({ members })).finish();
  }

  #ask(path: string, request: Uint8Array): Promise<Buffer> {
    return this.#dependencies.upstream.unary(path, request, { timeoutMs: 5_000 });
  }

  // ---- Who the other proxies are

  #scheduleRefresh(delayMs: number): void {
    if (this.#isClosed) return;
    const { clock, log } = this.#dependencies;
    const refresh = () => {
      this.#refresh()
        .catch((error: unknown) => log.warn("failed to read the registered proxies", { error }))
        .finally(() => this.#scheduleRefresh(refreshMs));
    };
    this.#refreshTimer = clock.setTimer(delayMs, refresh, { unref: true });
  }

  async #refresh(): Promise<void> {
    const prefix = Buffer.from(`${this.#options.resolverPrefix}/`);
    const rangeEnd = Buffer.from(`${this.#options.resolverPrefix}0`);
    const request = RangeRequest.fromPartial({ key: prefix, rangeEnd });
    const bytes = RangeRequest.encode(request).finish();
    const { kvs } = RangeResponse.decode(await this.#ask("/etcdserverpb.KV/Range", bytes));
    this.#others = kvs.flatMap(({ value }) => memberOf(value));
  }

  // ---- Being one of them

  async #stayRegistered(): Promise<void> {
    const { clock, log } = this.#dependencies;
    while (!this.#isClosed) {
      try {
        await this.#register();
        await this.#keepAlive();
      } catch (error) {
        log.warn("failed to create a session", { error });
      }
      this.#leaseId = 0n;
      await delay(clock, retryMs);
    }
  }

  async #register(): Promise<void> {
    const { advertised, resolverPrefix, resolverTtlSeconds: TTL } = this.#options;
    const grant = LeaseGrantRequest.encode({ TTL, ID: 0n }).finish();
    const { ID } = LeaseGrantResponse.decode(
      await this.#ask("/etcdserverpb.Lease/LeaseGrant", grant),
    );
    const value = { Op: 0, Addr: advertised, Metadata: JSON.stringify({ name: hostname() }) };
    const put = PutRequest.fromPartial({
      key: Buffer.from(`${resolverPrefix}/${advertised}`),
      value: Buffer.from(JSON.stringify(value)),
      lease: ID,
    });
    await this.#ask("/etcdserverpb.KV/Put", PutRequest.encode(put).finish());
    this.#leaseId = ID;
    const fields = { prefix: resolverPrefix, addr: advertised, "lease-ttl": TTL };
    this.#dependencies.log.info("registered session with lease", fields);
  }

  /** Resolves when the lease is gone. */
  async #keepAlive(): Promise<void> {
    const { clock } = this.#dependencies;
    const everyMs = (this.#options.resolverTtlSeconds * 1000) / 3;
    while (!this.#isClosed && (await this.#renew())) await delay(clock, everyMs);
  }

  #renew(): Promise<boolean> {
    const { upstream } = this.#dependencies;
    return new Promise((resolve, reject) => {
      const call = upstream.stream("/etcdserverpb.Lease/LeaseKeepAlive", {
        onHeaders() {},
        onMessage(message, start, end) {
          const { TTL } = LeaseKeepAliveResponse.decode(message.subarray(start, end));
          resolve(TTL > 0);
          call.cancel();
        },
        onDrain() {},
        onEnd: (_code, message) => reject(new Error(message)),
      });
      const request = LeaseKeepAliveRequest.encode({ ID: this.#leaseId }).finish();
      call.write(request, 0, request.length);
    });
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
