// Finds the endpoints of a service in the store and follows them, for gRPC channels: targets like
// `portal:///shop/orders`. A store that is away costs nothing but news: the last list stays in use.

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
import type { Entry, KeySource } from "../key-source.ts";
import { ClientKeySource } from "../key-source.ts";
import type { KeyspaceClient } from "../keyspace-client.ts";
import { LiveView } from "../live-view.ts";
import { decodeEndpoint, endpointPrefix, weightOf } from "./endpoint-record.ts";

/** Between two lists. */
const pauseMs = 20;
/** More than any list of endpoints that is meant. */
const maxBytes = 16 * 1024 * 1024;

/**
 * Resolvers for `etcd:///service` and `portal:///service`, which mean the same. The client must stay open as long as channels
 * use them. With TLS a server's certificate must bear the host that it has registered; a channel with the option `authority`
 * wants that name of all of them, so that whoever may write the keys can not bring in others.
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
): Resolvers & { readonly etcd: ResolverFactory; readonly portal: ResolverFactory } {
  const store = new ClientKeySource(client);
  const resolve: ResolverFactory = ({ path }, listener, world) =>
    new ServiceResolver(path, listener, { ...world, store, log });
  return { etcd: resolve, portal: resolve };
}

class ServiceResolver implements Resolver {
  readonly #prefix: string;
  readonly #listener: ResolverListener;
  readonly #view: LiveView;
  readonly #clock: Clock;
  #pause: Timer | undefined;
  #hasNews = false;
  #isClosed = false;

  constructor(
    service: string,
    listener: ResolverListener,
    dependencies: ResolverWorld & { readonly store: KeySource; readonly log: Logger },
  ) {
    this.#prefix = endpointPrefix(service);
    this.#listener = listener;
    this.#clock = dependencies.clock;
    const store = tellingFailures(dependencies.store, (reason) =>
      listener.onFailed(`cannot read the endpoints of ${service}: ${reason}`),
    );
    this.#view = new LiveView(
      { prefixes: [this.#prefix], bytesMax: maxBytes, onChange: () => this.#tell() },
      { ...dependencies, store },
    );
    // A service without any endpoint is news too, and no change.
    void this.#view.ready.then(() => {
      if (this.#view.revision > 0 && this.#endpoints().length === 0) this.#tell();
    });
  }

  /** The view has everything as soon as the store has it. */
  resolveNow(): void {}

  close(): void {
    this.#isClosed = true;
    this.#pause?.cancel();
    void this.#view.close();
  }

  /** At once; what comes right after it is told together: a thousand instances may start or end in a second. */
  #tell(): void {
    this.#hasNews = this.#pause !== undefined;
    if (this.#hasNews || this.#isClosed) return;
    this.#pause = this.#clock.setTimer(
      pauseMs,
      () => {
        this.#pause = undefined;
        if (this.#hasNews) this.#tell();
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

/** The view tries again by itself; whoever waits for a first list should know why there is none. */
function tellingFailures(store: KeySource, onFailed: (reason: string) => void): KeySource {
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
