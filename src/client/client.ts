// The client: calls to Portal or etcd, grouped by feature. It owns its connections and its two shared
// streams (watches, lease renewals), and closes them.

import { hint } from "../base/options/lenient-rules.ts";
import { Kind } from "../base/options/option-rules.ts";
import { StatusError } from "../base/status.ts";
import { type Clock, systemClock } from "../io/time/clock.ts";
import { suspendAwareClock } from "../io/time/suspend-aware-clock.ts";
import { EtcdErrors } from "../wire/errors.ts";
import { Auth } from "./auth.ts";
import type { Bytes } from "./bytes.ts";
import { callKinds, clientOptionRules, limitMsOf } from "./call-options.ts";
import { Caller, type RetryOptions } from "./caller.ts";
import { Cluster } from "./cluster.ts";
import { type Credentials, TokenSource } from "./credentials.ts";
import { toPortalError } from "./errors.ts";
import { connectTransport, type TlsOptions } from "./grpc-transport.ts";
import { KeepAlive } from "./keep-alive.ts";
import { Keyspace } from "./keyspace.ts";
import { KeyspaceClient } from "./keyspace-client.ts";
import { Leases } from "./leases.ts";
import { Maintenance } from "./maintenance.ts";
import type { Transport } from "./transport.ts";
import { WatchMultiplexer } from "./watch-multiplexer.ts";

export interface ClientOptions {
  /**
   * `host:port`, `http://host:port`, `https://host:port` or `unix:/path`; tried in turn when one
   * fails. Default: 127.0.0.1:2379.
   */
  readonly endpoints?: string | readonly string[];
  /** Certificates. TLS is used when this is given or an endpoint says https. */
  readonly tls?: TlsOptions;
  readonly auth?: Credentials;
  /** For a call that gives none, retries included. Default 10,000; `Infinity` is no limit (0, deprecated, too). */
  readonly timeoutMs?: number;
  /** How long to try one endpoint before the next. Default 5,000. */
  readonly connectTimeoutMs?: number;
  /** Default: 12 attempts, 25 ms to 1,000 ms apart. Writes are repeated only when surely not executed. */
  readonly retry?: Partial<RetryOptions>;
  /** The largest reply that is accepted. Default 256 MiB. */
  readonly maxReceiveMessageBytes?: number;
  /** All keys are seen under this prefix. */
  readonly namespace?: Bytes;
  /** Keeps the process alive also without a call, a watch or a lease that is renewed. Default false. */
  readonly holdsProcess?: boolean;
}

/** What a test puts in the place of the world. */
export interface ClientDependencies {
  /** @internal */
  readonly transport?: Transport;
  /** Leases count by it as it is: it should go on while the machine sleeps. */
  readonly clock?: Clock;
  /** A number in [0, 1). */
  readonly random?: () => number;
}

export const DEFAULT_ENDPOINT = "127.0.0.1:2379";

const defaultTimeoutMs = 10_000;
const defaultConnectTimeoutMs = 5_000;
const defaultMaxReceiveMessageBytes = 256 * 1024 * 1024;

const credentialRules = clientOptionRules("auth", {
  name: Kind.text,
  password: Kind.either(Kind.text, Kind.number),
  token: Kind.secret,
});
const retryRules = clientOptionRules<RetryOptions>("retry", {
  attempts: Kind.number,
  minDelayMs: Kind.timeout,
  maxDelayMs: Kind.timeout,
});
const endpointsKind = Kind.either(Kind.text, Kind.listOf(Kind.text));

const clientRules = clientOptionRules<ClientOptions>(
  "Client",
  {
    endpoints: {
      ...endpointsKind,
      accepts: (value) => endpointsKind.accepts(value instanceof Set ? [...value] : value),
    },
    tls: Kind.either(Kind.object, Kind.boolean),
    auth: Kind.any,
    timeoutMs: callKinds.timeoutMs,
    connectTimeoutMs: Kind.duration,
    retry: Kind.object,
    maxReceiveMessageBytes: Kind.number,
    namespace: Kind.any,
    holdsProcess: Kind.boolean,
  },
  {
    hosts: hint("give endpoints"),
    credentials: hint("give tls for certificates, auth for a user"),
  },
);

/**
 * ```ts
 * await using client = new Client({ endpoints: ["127.0.0.1:2379"] });
 * await client.put("greeting", "hello");
 * console.log((await client.get("greeting"))?.text);
 * ```
 *
 * Connects when the first call is made.
 */
export class Client extends KeyspaceClient implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly maintenance: Maintenance;
  readonly auth: Auth;
  readonly endpoints: readonly string[];
  /** As it was given. */
  readonly tls: TlsOptions | undefined;
  readonly #connections: Connections;
  readonly #options: ClientOptions;
  readonly #dependencies: ClientDependencies;

  constructor(given: ClientOptions = {}, dependencies: ClientDependencies = {}) {
    const options = clientRules.read(given);
    const connections = connect(options, dependencies);
    super(new Keyspace(options.namespace), connections);
    this.#connections = connections;
    this.#options = options;
    this.#dependencies = dependencies;
    this.endpoints = connections.endpoints;
    this.tls = options.tls;
    this.cluster = new Cluster(connections.caller);
    this.maintenance = new Maintenance(connections.caller);
    this.auth = new Auth(connections.caller);
  }

  /**
   * A client that does everything as the holder of `token` ("": as nobody), watches included, over this client's
   * connections. Costs next to nothing; closing it ends what it does, and closing this client ends both.
   */
  as(token: string): Client {
    const transport = { ...this.#connections.transport, close: async () => {} };
    return new Client({ ...this.#options, auth: { token } }, { ...this.#dependencies, transport });
  }

  /** A client of its own for other endpoints, e.g. those of one member; as this one in everything else. Close both. */
  at(endpoints: readonly string[]): Client {
    return new Client({ ...this.#options, endpoints }, this.#dependencies);
  }

  /** Ends watches and lease renewals (the leases live on until they expire), and the connections. */
  async close(): Promise<void> {
    const { caller, multiplexer, keepAlive, transport } = this.#connections;
    if (caller.closed) return;
    caller.close();
    await Promise.all([multiplexer.close(), keepAlive.close()]);
    await transport.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

interface Connections {
  readonly endpoints: readonly string[];
  readonly transport: Transport;
  readonly caller: Caller;
  readonly multiplexer: WatchMultiplexer;
  readonly leases: Leases;
  readonly keepAlive: KeepAlive;
}

function connect(options: ClientOptions, dependencies: ClientDependencies): Connections {
  const { endpoints: given = DEFAULT_ENDPOINT, auth } = options;
  const endpoints = typeof given === "string" ? [given] : [...given];
  const transport =
    dependencies.transport ??
    connectTransport({
      endpoints,
      tls: options.tls ? { ...options.tls } : undefined,
      holdsProcess: options.holdsProcess ?? false,
      connectTimeoutMs: options.connectTimeoutMs ?? defaultConnectTimeoutMs,
      maxReceiveMessageBytes: options.maxReceiveMessageBytes ?? defaultMaxReceiveMessageBytes,
    });
  const timeoutMs = limitMsOf(options.timeoutMs ?? defaultTimeoutMs);
  const {
    attempts = 12,
    minDelayMs = 25,
    maxDelayMs = 1_000,
  } = retryRules.read(options.retry ?? {});
  const caller = new Caller(
    {
      timeoutMs,
      retry: { attempts, minDelayMs, maxDelayMs },
    },
    {
      transport,
      clock: dependencies.clock ?? systemClock,
      random: dependencies.random ?? Math.random,
      tokens: auth ? tokenSource(transport, auth, timeoutMs) : undefined,
    },
  );
  const keepAlive = new KeepAlive(caller, dependencies.clock ?? suspendAwareClock());
  return {
    endpoints,
    transport,
    caller,
    multiplexer: new WatchMultiplexer(caller),
    leases: new Leases(caller, new Keyspace(), keepAlive),
    keepAlive,
  };
}

function tokenSource(
  transport: Transport,
  credentials: Credentials,
  timeoutMs: number,
): TokenSource {
  credentialRules.read(credentials);
  if ("token" in credentials) return new TokenSource(async () => credentials.token);
  return new TokenSource(async () => {
    try {
      const response = await transport.auth.authenticate(credentials, { timeoutMs });
      return response.token;
    } catch (error) {
      const isOff =
        error instanceof StatusError && error.message === EtcdErrors.authNotEnabled.message;
      if (isOff) return "";
      // Whatever call this was for has not been sent.
      throw toPortalError(error, true);
    }
  });
}
