// The client for Portal and etcd. It owns its connections and two shared streams, one for watches
// and one for lease renewals, and closes them in `close`.

import { assert } from "../base/assert.ts";
import { TransientMap } from "../base/collections/transient.ts";
import { hint, Kind } from "../base/options/option-rules.ts";
import { findStrayAddress } from "../base/options/stray-address.ts";
import { StatusError } from "../base/status.ts";
import { type Clock, systemClock } from "../io/time/clock.ts";
import { patienceFor } from "../io/time/failover-timing.ts";
import { suspendAwareClock } from "../io/time/suspend-aware-clock.ts";
import type { LocalConnection } from "../rpc/grpc/local-connection.ts";
import { onBehalfOfMetadata } from "../wire/audit-record.ts";
import { EtcdErrors } from "../wire/errors.ts";
import { Auth } from "./auth.ts";
import type { Bytes } from "./bytes.ts";
import { callKinds, clientOptionRules, toTimeLimitMs } from "./call-options.ts";
import { Cluster } from "./cluster.ts";
import { Caller, type RetryOptions } from "./connection/caller.ts";
import { type Credentials, TokenSource } from "./connection/credentials.ts";
import { splitEndpoints } from "./connection/endpoint.ts";
import { connectTransport, type TlsOptions, type Transport } from "./connection/grpc-transport.ts";
import { OpenAttempt } from "./connection/open-attempt.ts";
import type { Turn } from "./connection/turn.ts";
import { cleanUpQuietly, invalidArgument, toPortalError } from "./errors.ts";
import { KeyspaceClient, type SharedConnections } from "./keyspace-client.ts";
import { allKeys, toWireRange } from "./kv/key-range.ts";
import { Keyspace } from "./kv/keyspace.ts";
import { TtlLeases } from "./kv/ttl-leases.ts";
import { KeepAlive } from "./lease/keep-alive.ts";
import { Leases } from "./lease/leases.ts";
import { Maintenance } from "./maintenance.ts";
import { Origins } from "./typed/origins.ts";
import { WatchMultiplexer } from "./watch/watch-multiplexer.ts";

/** @internal */
export { splitEndpoints };

/** The addresses, credentials and limits of a `Client`. */
export interface ClientOptions {
  /**
   * Server addresses, as `host:port`, `http://host:port`, `https://host:port` or `unix:/path`, in an
   * array or separated by commas. When one fails or stops responding, the client moves to another.
   * Defaults to 127.0.0.1:2379, unless an unknown option such as `hosts` names another address,
   * which is an error.
   */
  readonly endpoints?: string | readonly string[];
  /**
   * TLS settings. The client uses TLS if this option is set or an endpoint has the https scheme.
   */
  readonly tls?: TlsOptions;
  /**
   * A user's name and password, with which the client logs in automatically, or a token. By
   * default, calls carry no token.
   */
  readonly auth?: Credentials;
  /**
   * Default time limit for a call, including retries. Defaults to 10,000. `Infinity` disables the
   * limit, as does the deprecated value 0.
   */
  readonly timeoutMs?: number;
  /**
   * Time limit for connecting to one endpoint before the client tries the next. Defaults to 5,000.
   * A connection that is established later, within 24 s, is still used if there is no other.
   */
  readonly connectTimeoutMs?: number;
  /**
   * Retry policy. By default, a call is retried until its time limit, with a backoff from 25 ms to
   * 1,000 ms. A write is retried only if it was certainly not executed.
   */
  readonly retry?: Partial<RetryOptions>;
  /** Maximum size of a response. Defaults to 256 MiB. */
  readonly maxReceiveMessageBytes?: number;
  /**
   * A prefix that the client adds to every key that it sends and strips from every key that it
   * returns.
   */
  readonly namespace?: Bytes;
  /**
   * Keeps the process alive even when no call, watch or lease renewal is active. Defaults to false.
   */
  readonly holdsProcess?: boolean;
}

/** @internal The person or token for which a server makes a call, and the address of its request. */
export interface Party {
  readonly name: string;
  readonly address: string;
}

/** Replacements for the clock, randomness and transport, intended for tests. */
export interface ClientDependencies {
  /** @internal */
  readonly transport?: Transport | undefined;
  /** @internal A connection to a member in this process, which is used instead of the endpoints. */
  readonly local?: LocalConnection | undefined;
  /** @internal The time without calls after which the connection is closed until the next call. */
  readonly idleTimeoutMs?: number;
  /** @internal Allows `setEndpoints`. */
  readonly hasChangingEndpoints?: boolean;
  /** @internal The name under which members list this program. Defaults to "portal-client". */
  readonly userAgent?: string;
  /** @internal Metadata for every call. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** @internal The login of another client, which replaces that of the `auth` option. */
  readonly tokens?: TokenSource | undefined;
  /**
   * The clock for timeouts and lease expiry. It should keep advancing while the machine is
   * suspended.
   */
  readonly clock?: Clock;
  /** Returns a random number in [0, 1). */
  readonly random?: () => number;
}

/** The endpoint that a client uses when none is configured. */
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
    hosts: hint("use endpoints"),
    credentials: hint("use tls for certificates, or auth for a user name and password"),
  },
);

/**
 * A client for Portal or etcd. It connects when the first call is made.
 *
 * ```ts
 * await using client = new Client("127.0.0.1:2379");
 * await client.put("greeting", "hello");
 * console.log((await client.get("greeting"))?.text);
 * ```
 */
export class Client extends KeyspaceClient implements AsyncDisposable {
  /** Lists and changes the cluster's members. */
  readonly cluster: Cluster;
  /** Reads a member's status, takes snapshots and manages alarms. */
  readonly maintenance: Maintenance;
  /** Manages users, roles and permissions. */
  readonly auth: Auth;
  /** The server addresses among which the client chooses. */
  readonly endpoints: readonly string[];
  /** The TLS options that were passed to the constructor. */
  readonly tls: TlsOptions | undefined;
  readonly #connections: Connections;
  readonly #options: ClientOptions;
  readonly #dependencies: ClientDependencies;
  /** Set if this client borrows the transport of another. */
  #transportOwner: Caller | undefined;

  /** Takes options, or only the endpoints, as in `new Client("a:2379,b:2379")`. */
  constructor(
    given: ClientOptions | string | readonly string[] = {},
    dependencies: ClientDependencies = {},
  ) {
    const options = readClientOptions(expandEndpoints(given, dependencies), DEFAULT_ENDPOINT);
    const connections = connect(options, dependencies);
    super(new Keyspace(options.namespace), connections);
    this.#connections = connections;
    this.#options = options;
    this.#dependencies = {
      ...dependencies,
      tokens: undefined,
      transport: undefined,
      local: undefined,
    };
    this.endpoints = connections.endpoints;
    this.tls = options.tls;
    this.cluster = new Cluster(connections.caller);
    this.maintenance = new Maintenance(connections.caller);
    this.auth = new Auth(connections.caller);
  }

  /**
   * Returns a lightweight client that shares this client's connections but authenticates every call
   * and watch with `token`. An empty token makes it anonymous.
   *
   * Closing the returned client stops only its own watches and lease renewals. Closing this client
   * stops both.
   */
  as(token: string): Client {
    return this.#derive({ ...this.#options, auth: { token } }, {});
  }

  /** This client keeps no reference to the result, which therefore need not be closed. */
  #derive(options: ClientOptions, dependencies: ClientDependencies): Client {
    const { caller } = this.#connections;
    const transport = { ...caller.transport, close: async () => {} };
    const derived = new Client(options, { ...this.#dependencies, ...dependencies, transport });
    const owner = this.#transportOwner ?? caller;
    derived.#transportOwner = owner;
    derived.#connections.caller.closeIfOrphaned = () => {
      if (owner.closed) void derived.close();
    };
    return derived;
  }

  /** @internal True if the connection has announced the HTTP/2 setting that only Portal has. */
  get isOnPortal(): boolean {
    return this.#connections.caller.transport.keepsOrder?.() === true;
  }

  /**
   * @internal Like `as`, but the returned client shares this client's login, and names `party` in
   * every call for the audit log. It holds no resources once its watches and leases have ended.
   */
  onBehalfOf({ name, address }: Party): Client {
    const { tokens } = this.#connections;
    // The round trip replaces lone surrogates, which `encodeURIComponent` rejects.
    const encode = (text: string) => encodeURIComponent(Buffer.from(text).toString());
    const metadata = {
      [onBehalfOfMetadata.name]: encode(name),
      [onBehalfOfMetadata.address]: encode(address),
    };
    return this.#derive(this.#options, { tokens, metadata });
  }

  /**
   * Returns an independent client with the same options but different endpoints, for example those
   * of a single member. It must be closed separately.
   */
  at(endpoints: readonly string[]): Client {
    return new Client({ ...this.#options, endpoints }, this.#dependencies);
  }

  /**
   * Stops watches and lease renewals and closes the connections. Leases are not revoked and remain
   * until they expire.
   */
  async close(): Promise<void> {
    const { caller, multiplexer, keepAlive } = this.#connections;
    if (caller.closed) return;
    caller.close();
    await Promise.all([multiplexer.close(), keepAlive.close()]);
    await caller.transport.close();
  }

  /** @internal Like `close`, but first gives the unfinished writes up to `limitMs`. */
  async closeAfterWrites(limitMs: number): Promise<void> {
    const { caller } = this.#connections;
    // Unlike a read, an update passes none of the earlier writes of the keys that it reads.
    const access = { kind: "update", reads: [toWireRange(allKeys)] } as const;
    const wait = (turn: Turn) => caller.waitForTurn(turn, { timeoutMs: limitMs });
    await cleanUpQuietly(() => caller.inOrder(access, wait));
    await this.close();
  }

  /** @internal Replaces the endpoints. Watches and leases continue, as they do in a failover. */
  setEndpoints(next: readonly string[]): void {
    const { caller, endpoints } = this.#connections;
    assert(caller.transport.setEndpoints !== undefined, "the client's endpoints are fixed");
    caller.transport.setEndpoints(next);
    endpoints.splice(0, endpoints.length, ...next);
  }

  /** @internal The token of the latest login, which is valid on every member. */
  get currentToken(): string | undefined {
    return this.#connections.caller.currentToken;
  }

  /** @internal Silences the current watches and live copies. Their readers get no error. */
  dropWatches(): void {
    this.#connections.multiplexer.removeAll();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * @internal Validates a client's options. `fallback` is the address that applies without
 * `endpoints`. Throws if the caller has named another one in a way that would be ignored.
 */
export function readClientOptions(given: ClientOptions, fallback: string): ClientOptions {
  if (given && (typeof given !== "object" || Array.isArray(given) || given instanceof URL))
    throw invalidArgument('Cannot create a client: pass options, as in { endpoints: "host:port" }');
  const stray = findStrayAddress(given, "endpoints", fallback, ["namespace"]);
  if (stray === undefined) return clientRules.read(given ?? {});
  const tls = "credentials" in given ? ", and tls instead of credentials" : "";
  throw invalidArgument(
    `Cannot create a client: "${stray}" is not an option, so the client would connect to ${fallback}. Use endpoints: "host:port"${tls}`,
  );
}

function expandEndpoints(
  given: ClientOptions | string | readonly string[],
  second: ClientDependencies,
): ClientOptions {
  // An empty string, as from an empty environment variable, selects the default endpoint.
  if (!given || (typeof given !== "string" && !Array.isArray(given))) return given as ClientOptions;
  // Ignoring options in the second argument could drop TLS or a namespace.
  const { clock: _clock, random: _random, transport: _transport, ...stray } = second;
  const names = Object.keys(stray).join(", ");
  if (names === "") return { endpoints: given };
  throw invalidArgument(`Cannot create a client: pass one object, as in { endpoints, ${names} }`);
}

interface Connections extends SharedConnections {
  readonly endpoints: string[];
  readonly keepAlive: KeepAlive;
  readonly tokens: TokenSource | undefined;
}

function connect(options: ClientOptions, dependencies: ClientDependencies): Connections {
  const { auth } = options;
  const given = options.endpoints ?? DEFAULT_ENDPOINT;
  const endpoints = typeof given === "string" ? splitEndpoints(given) : [...given];
  if (endpoints.length === 0) throw invalidArgument("Cannot create a client: endpoints is empty");
  const transport: Transport =
    dependencies.transport ??
    connectTransport({
      endpoints,
      local: dependencies.local,
      tls: options.tls ? { ...options.tls } : undefined,
      holdsProcess: options.holdsProcess ?? false,
      connectTimeoutMs: options.connectTimeoutMs ?? defaultConnectTimeoutMs,
      maxReceiveMessageBytes: options.maxReceiveMessageBytes ?? defaultMaxReceiveMessageBytes,
      idleTimeoutMs: dependencies.idleTimeoutMs,
      hasChangingEndpoints: dependencies.hasChangingEndpoints,
      userAgent: dependencies.userAgent,
      token: () => tokens?.current,
    });
  const timeoutMs = toTimeLimitMs(options.timeoutMs ?? defaultTimeoutMs);
  const {
    attempts = Number.POSITIVE_INFINITY,
    minDelayMs = 25,
    maxDelayMs = 1_000,
  } = retryRules.read(options.retry ?? {});
  const tokens =
    dependencies.tokens ?? (auth ? tokenSource(transport, auth, timeoutMs) : undefined);
  const caller = new Caller(
    { timeoutMs, retry: { attempts, minDelayMs, maxDelayMs }, metadata: dependencies.metadata },
    {
      transport,
      clock: dependencies.clock ?? systemClock,
      random: dependencies.random ?? Math.random,
      tokens,
    },
  );
  const ttlLeases = new TtlLeases(caller, (id, limits) => leases.keepAliveOnce(id, limits));
  const keepAlive = new KeepAlive(caller, dependencies.clock ?? suspendAwareClock());
  const leases: Leases = new Leases(caller, new Keyspace(), keepAlive, ttlLeases);
  return {
    endpoints,
    caller,
    ttlLeases,
    updateBatches: new TransientMap(),
    origins: new Origins(),
    multiplexer: new WatchMultiplexer(caller),
    leases,
    keepAlive,
    tokens,
  };
}

function tokenSource(
  transport: Transport,
  credentials: Credentials,
  timeoutMs: number,
): TokenSource {
  credentialRules.read(credentials);
  const refuse = () => Promise.reject(invalidArgument("Cannot log in: set auth.token to a string"));
  if ("token" in credentials) return new TokenSource(async () => credentials.token ?? refuse());
  const logIn = (
    user: typeof credentials,
    leftMs: number,
    signal?: AbortSignal,
  ): Promise<{ token: string }> => {
    const deadlineMs = systemClock.now() + leftMs;
    const limits = { timeoutMs: Math.max(1, leftMs), ...(signal && { signal }) };
    const send = () => transport.auth.authenticate(user, limits);
    const tracking = { patienceMs: patienceFor(leftMs), onLeft: () => "race" as const };
    return (transport.failover?.track(send, tracking) ?? send()).catch((error: unknown) => {
      if (!(error instanceof OpenAttempt)) throw error;
      return error.race((decided) => logIn(user, deadlineMs - systemClock.now(), decided), signal);
    });
  };
  // A password that comes from a file or a Kubernetes Secret often has the file's final line break.
  // It is sent unchanged first, because the user may have been created with the same text.
  const retryTrimmed = (error: unknown) => {
    const isRefused =
      error instanceof StatusError && error.message === EtcdErrors.authFailed.message;
    if (!isRefused || !/[\r\n]$/.test(credentials.password)) throw error;
    const password = String(credentials.password).replace(/[\r\n]+$/, "");
    return logIn({ name: credentials.name, password }, timeoutMs);
  };
  return new TokenSource(async () => {
    try {
      return (await logIn(credentials, timeoutMs).catch(retryTrimmed)).token;
    } catch (error) {
      const isAuthDisabled =
        error instanceof StatusError && error.message === EtcdErrors.authNotEnabled.message;
      if (isAuthDisabled) return "";
      // The login failed, so the call that needed the token was never sent.
      throw toPortalError(error, true);
    }
  });
}
