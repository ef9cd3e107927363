// A gRPC name resolver that reads and watches a service's endpoints in the store, for targets such
// as `portal:///shop/orders`. While the store is unreachable, the channel keeps using the last
// known list.

import { errorText } from "../../base/error-text.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type {
  ResolvedEndpoint,
  Resolver,
  ResolverFactory,
  ResolverListener,
  Resolvers,
  ResolverWorld,
} from "../../rpc/grpc/resolver/resolver.ts";
import type { KeyspaceClient } from "../keyspace-client.ts";
import { ClientKeySource, type Entry, type KeySource } from "../watch/key-source.ts";
import { LiveView } from "../watch/live-view.ts";
import { decodeEndpoint, endpointPrefix, weightOf } from "./endpoint-record.ts";

/** Minimum interval between two updates to the channel. */
const minUpdateIntervalMs = 20;
/** Maximum size of a service's records. It is far above any legitimate endpoint list. */
const maxBytes = 16 * 1024 * 1024;

/**
 * Returns resolvers for the equivalent targets `etcd:///service` and `portal:///service`. The
 * client must stay open while channels use them.
 *
 * With TLS, a server's certificate must match the host that it registered. Set the channel's
 * `authority` option to require one name of all servers instead. A client with write access to the
 * keys then cannot redirect calls to other hosts.
 *
 * ```ts
 * const channel = new Channel("portal:///shop/orders", {
 *   resolvers: channelResolvers(client),
 *   balancer: "round_robin",
 * });
 * ```
 */
export function channelResolvers(
  client: KeyspaceClient,
  log: Logger = silentLogger,
): Resolvers & {
  /** Resolves targets of the form `etcd:///service`. */
  readonly etcd: ResolverFactory;
  /** Resolves targets of the form `portal:///service`. */
  readonly portal: ResolverFactory;
} {
  const store = new ClientKeySource(client);
  const resolve: ResolverFactory = ({ path }, listener, dependencies) =>
    new ServiceResolver(path, listener, { ...dependencies, store, log });
  return { etcd: resolve, portal: resolve };
}

class ServiceResolver implements Resolver {
  readonly #prefix: string;
  readonly #listener: ResolverListener;
  readonly #view: LiveView;
  readonly #clock: Clock;
  #throttleTimer: Timer | undefined;
  #hasPendingUpdate = false;
  #isClosed = false;

  constructor(
    service: string,
    listener: ResolverListener,
    dependencies: ResolverWorld & { readonly store: KeySource; readonly log: Logger },
  ) {
    this.#prefix = endpointPrefix(service);
    this.#listener = listener;
    this.#clock = dependencies.clock;
    const store = withFailureReports(dependencies.store, (reason) =>
      listener.onFailed(`cannot read the endpoints of ${service}: ${reason}`),
    );
    this.#view = new LiveView(
      { prefixes: [this.#prefix], bytesMax: maxBytes, onChange: () => this.#publish() },
      { ...dependencies, store },
    );
    // An empty initial list does not trigger `onChange`, but the channel still needs to receive it.
    void this.#view.ready.then(() => {
      if (this.#view.revision > 0 && this.#endpoints().length === 0) this.#publish();
    });
  }

  /** Does nothing, because the watch already delivers every change. */
  resolveNow(): void {}

  close(): void {
    this.#isClosed = true;
    this.#throttleTimer?.cancel();
    void this.#view.close();
  }

  /**
   * Publishes the endpoint list immediately, and coalesces the changes that follow within the
   * minimum interval. A thousand instances may start or stop in one second.
   */
  #publish(): void {
    this.#hasPendingUpdate = this.#throttleTimer !== undefined;
    if (this.#hasPendingUpdate || this.#isClosed) return;
    this.#throttleTimer = this.#clock.setTimer(
      minUpdateIntervalMs,
      () => {
        this.#throttleTimer = undefined;
        if (this.#hasPendingUpdate) this.#publish();
      },
      { unref: true },
    );
    this.#listener.onResolved({ endpoints: this.#endpoints() });
  }

  #endpoints(): ResolvedEndpoint[] {
    return [...this.#view.under(this.#prefix).values()].flatMap(toResolved);
  }
}

function toResolved({ value }: Entry): ResolvedEndpoint[] {
  const endpoint = decodeEndpoint(value);
  if (endpoint === undefined) return [];
  const { address, metadata } = endpoint;
  return [{ address, weight: weightOf(endpoint), attributes: { metadata } }];
}

/**
 * Wraps `store` to report failed reads. The view retries automatically, but calls that wait for the
 * first list need to know why there is none.
 */
function withFailureReports(store: KeySource, onFailed: (reason: string) => void): KeySource {
  return {
    async read(prefixes) {
      try {
        return await store.read(prefixes);
      } catch (error) {
        onFailed(errorText(error));
        throw error;
      }
    },
    watch: (prefix, revision, signal) => store.watch(prefix, revision, signal),
  };
}
