// The client for Portal's native protocol. This folder implements that protocol: key-value, lease
// and watch messages from portal.proto, sent in the frames of ../frames.
//
// The client multiplexes any number of requests over one connection. Requests made in the same
// event loop turn go out in one write. If the connection is lost, in-flight requests reject with
// UNAVAILABLE and are not retried. The next request reconnects and authenticates again. With
// several addresses, the client also leaves a member that has gone silent (native-failover.ts).
// Requests that an out-of-service member refuses are repeated (refused-requests.ts).

import { AsyncResource } from "node:async_hooks";
import type { ConnectionOptions } from "node:tls";
import { orAborted } from "../../base/async/abort.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { type Bytes, toBytes } from "../../base/encoding/to-bytes.ts";
import { Kind, OptionRules } from "../../base/options/option-rules.ts";
import { leaseSecondsOf, ttlKind } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import {
  type HostPort,
  isHostName,
  parseRemoteAddress,
  splitScheme,
} from "../../base/text/address.ts";
import { patienceFor } from "../../io/time/failover-timing.ts";
import type * as Native from "../../wire/generated/portal.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import { dial } from "../frames/dial.ts";
import { type Attempt, ClientConnection, closedError } from "./client-connection.ts";
import { type Exchange, exchanges } from "./exchanges.ts";
import { monitor, type Opener, openServing } from "./native-failover.ts";
import { NativeWatch, type NativeWatchOptions } from "./native-watch.ts";
import { normalizeRequest } from "./normalize-request.ts";
import { RefusedRequests } from "./refused-requests.ts";

/** The addresses, credentials and time limits of `NativeClient.connect`. */
export interface NativeClientOptions {
  /**
   * The server's address: "host:port", "tcp://host:port" or "tls://host:port". The default port is
   * 2378. With several members, in an array or separated by commas, the client uses the first one
   * that is serving, and moves to another if that one stops responding.
   */
  readonly address: string | readonly string[];
  /** TLS options. Setting them enables TLS, as does a "tls://" address. */
  readonly tls?: ConnectionOptions;
  /** Credentials for a server that has authentication enabled. */
  readonly auth?:
    | {
        /** The user to log in as. */
        readonly name: string;
        /** The user's password in plain text. */
        readonly password: string;
      }
    | {
        /** A token from an earlier login, instead of a name and password. */
        readonly token: string;
      };
  /** @deprecated Use `auth`. */
  readonly user?:
    | {
        /** The user to log in as. */
        readonly name: string;
        /** The user's password in plain text. */
        readonly password: string;
      }
    | {
        /** A token from an earlier login, instead of a name and password. */
        readonly token: string;
      };
  /** Time limit for each request. The default is Infinity, and 0 also means no limit. */
  readonly timeoutMs?: number;
  /** Time limit for each connection attempt. The default is `timeoutMs`. */
  readonly connectTimeoutMs?: number;
  /** Cancels `connect`. */
  readonly signal?: AbortSignal;
}

const rules = new OptionRules<NativeClientOptions>("NativeClient", {
  address: Kind.either(Kind.text, Kind.listOf(Kind.text)),
  tls: Kind.either(Kind.object, Kind.boolean),
  auth: Kind.object,
  user: Kind.object,
  timeoutMs: Kind.duration,
  connectTimeoutMs: Kind.duration,
  signal: Kind.signal,
});
const leaseRules = new OptionRules<{ readonly ttlMs: number }>("grantLease", {
  ttlMs: Kind.duration,
});
const setRules = new OptionRules("set", { ttlMs: ttlKind });
const watchRules = new OptionRules<NativeWatchOptions>("watch", { onInterrupted: Kind.function });
const loginRules = new OptionRules("a login", {
  name: Kind.any,
  password: Kind.any,
  token: Kind.any,
});
const defaultPort = 2378;

/**
 * A client for Portal's native protocol. Create one with `NativeClient.connect`. Failed requests
 * reject with a `StatusError`.
 */
export class NativeClient implements AsyncDisposable {
  readonly #options: NativeClientOptions;
  readonly #openers: readonly Opener[];
  readonly #requests: RefusedRequests;
  /** Closing promises of the connections to members that the client has left. */
  readonly #left = new Set<Promise<void>>();
  /** The shortest TTL of any lease that this client has granted or renewed. */
  #shortestTtlMs = Number.POSITIVE_INFINITY;
  #login: Native.AuthRequest | undefined;
  #connection: ClientConnection | undefined;
  #connecting: Promise<ClientConnection> | undefined;
  /** Cancels the connection attempt. It is set while only resuming watches wait for it. */
  #backgroundAttempt: AbortController | undefined;
  readonly #closing = new AbortController();

  private constructor(options: NativeClientOptions) {
    // The options may be shared with a Client, for which 0 means no limit.
    this.#options =
      options.timeoutMs === 0 ? { ...options, timeoutMs: Number.POSITIVE_INFINITY } : options;
    const texts = [options.address ?? []].flat().flatMap((list) => list.split(","));
    const addresses = (texts.length > 0 ? texts : [""]).map((text) =>
      serverAddressOf(options.tls, text),
    );
    this.#openers = addresses.map((address) => (signal) => this.#openAt(address, signal));
    this.#requests = new RefusedRequests(this.#options.timeoutMs ?? Number.POSITIVE_INFINITY, {
      send: (exchange, request, attempt) =>
        this.#connection?.isUsable
          ? this.#connection.send(exchange, request, attempt)
          : this.#reconnectAndSend(exchange, request, attempt),
      connect: () => this.#resume(),
    });
    const auth = options.user ?? options.auth;
    this.#login = auth ? loginOf(auth) : undefined;
  }

  /**
   * Connects, and authenticates if `auth` is set. Rejects with the system error if the connection
   * cannot be established.
   */
  static async connect(input: NativeClientOptions | string): Promise<NativeClient> {
    const options = rules.read<NativeClientOptions>(
      typeof input === "string" ? { address: input } : input,
    );
    const client = new NativeClient(options);
    try {
      const { signal } = options;
      client.#connection = await client.#requests.repeat(() => client.#open(signal), signal);
      return client;
    } catch (error) {
      throw error instanceof StatusError && error.notExecuted ? (error.cause ?? error) : error;
    }
  }

  /**
   * Sets a key. `more` holds further request fields, such as `lease`. With `ttlMs` instead, the
   * client first grants a lease for the key, so later requests can overtake this one.
   */
  async set(
    key: Bytes,
    value: Bytes,
    more?: DeepPartial<Native.SetRequest> & {
      /**
       * Deletes the key after this time, rounded up to whole seconds. By default, it does not
       * expire.
       */
      readonly ttlMs?: number;
    },
  ): Promise<Native.SetResponse> {
    const pair = { key: keyOf(key), value: toBytes(value, "Cannot set a key") };
    if (!more || (more.ttlMs ?? false) === false || more.lease)
      return this.#sendWith(exchanges.set, pair, more);
    const { ttlMs, ...fields } = more;
    setRules.check({ ttlMs });
    const request = {
      ...normalizeRequest(exchanges.set, fields),
      key: Buffer.from(pair.key),
      value: Buffer.from(pair.value),
    };
    if (ttlMs !== Number.POSITIVE_INFINITY) {
      const ttl = leaseSecondsOf({ ttlMs }, 0);
      request.lease = (await this.#send(exchanges.grantLease, { ttl })).lease;
    }
    return this.#send(exchanges.set, request);
  }

  /** Reads a key. Resolves with undefined if the key does not exist. */
  async get(
    key: Bytes,
    more?: DeepPartial<Native.GetRequest>,
  ): Promise<Native.GetResponse | undefined> {
    const reply = await this.#sendWith(exchanges.get, { key: keyOf(key) }, more);
    return reply.found ? reply : undefined;
  }

  /** Deletes one key, or the range [key, rangeEnd) if `rangeEnd` is set. */
  async delete(
    key: Bytes,
    more?: DeepPartial<Native.DeleteRequest>,
  ): Promise<Native.DeleteResponse> {
    return this.#sendWith(exchanges.delete, { key: keyOf(key) }, more);
  }

  /** Reads the keys in a range. */
  async range(request: DeepPartial<Native.RangeRequest>): Promise<Native.RangeResponse> {
    return this.#send(exchanges.range, normalizeRequest(exchanges.range, request));
  }

  /** Runs a transaction: `success` if all comparisons hold, and `failure` otherwise. */
  async txn(request: DeepPartial<Native.TxnRequest>): Promise<Native.TxnResponse> {
    return this.#send(exchanges.txn, normalizeRequest(exchanges.txn, request));
  }

  /** Grants a lease. The TTL is rounded up to whole seconds, which is the protocol's unit. */
  grantLease(options: {
    /** How long the lease lasts without a renewal. */
    readonly ttlMs: number;
  }): Promise<Native.LeaseGrantResponse>;
  /** @deprecated Use `grantLease({ ttlMs })`. */
  grantLease(ttlSeconds: number): Promise<Native.LeaseGrantResponse>;
  async grantLease(input: { readonly ttlMs: number } | number): Promise<Native.LeaseGrantResponse> {
    if (typeof input === "object") leaseRules.check(input);
    const ttl =
      typeof input === "object" ? leaseSecondsOf(input, Number.NaN) : Math.ceil(Number(input));
    if (Number.isSafeInteger(ttl))
      return this.#recordTtl(this.#send(exchanges.grantLease, { ttl }));
    throw new StatusError(Status.INVALID_ARGUMENT, "Cannot grant a lease: ttlMs must be a number");
  }

  /** Renews a lease once. Call it repeatedly, at intervals well below the lease's TTL. */
  keepLeaseAlive(lease: bigint): Promise<Native.LeaseKeepAliveResponse> {
    return markHandled(this.#recordTtl(this.#send(exchanges.keepLeaseAlive, { lease })));
  }

  /** Revokes a lease and deletes the keys attached to it. */
  revokeLease(lease: bigint): Promise<Native.LeaseRevokeResponse> {
    return markHandled(this.#send(exchanges.revokeLease, { lease }));
  }

  /** Returns a lease's remaining TTL and, if `keys` is true, the keys attached to it. */
  leaseTimeToLive(lease: bigint, keys = false): Promise<Native.LeaseTimeToLiveResponse> {
    return this.#send(exchanges.leaseTimeToLive, { lease, keys });
  }

  /**
   * Authenticates the client as this user, also for future reconnections. Other clients can use the
   * returned token.
   */
  async authenticate(user: DeepPartial<Native.AuthRequest>): Promise<Native.AuthResponse> {
    const login = loginOf(user);
    // A reconnection must use the new credentials, because the old ones may no longer be valid.
    if (!this.#connection?.isUsable) this.#login = login;
    const reply = await this.#send(exchanges.authenticate, login);
    this.#login = login;
    return reply;
  }

  /** Returns the server's protocol version, payload limit, cluster id and member id. */
  hello(): Promise<Native.HelloResponse> {
    return this.#send(exchanges.hello, { version: 1, client: "portal-kv" });
  }

  /**
   * Creates a watch, and resolves with an async iterator of its events. Leaving the loop cancels
   * the watch. After a lost connection, the watch resumes without losing or repeating events. It
   * throws OUT_OF_RANGE if they have been compacted, or if the store was restored or replaced.
   *
   * A watch whose events are not read eventually blocks the whole connection. Use a separate client
   * for a slow consumer.
   */
  async watch(
    key: Bytes,
    more: DeepPartial<Native.WatchCreateRequest> = {},
    options: NativeWatchOptions = {},
  ): Promise<NativeWatch> {
    const request = { ...normalizeRequest(exchanges.watch, more || {}), key: keyOf(key) };
    // `keys.map(client.watch, client)` passes the array of keys as the third argument.
    const { onInterrupted } = watchRules.read<NativeWatchOptions>(
      Array.isArray(options) ? {} : options,
    );
    const watch = new NativeWatch(request, {
      closeSignal: this.#closing.signal,
      reconnect: () => this.#resume(),
      onInterrupted: AsyncResource.bind((error: Error) => invokeCallback(onInterrupted, error)),
    });
    await this.#requests.repeat(async () =>
      watch.attach(this.#connection?.isUsable ? this.#connection : await this.#reconnect()),
    );
    return watch;
  }

  /** Ends the watches, waits for in-flight requests, and then closes the connection. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#requests.close();
    this.#backgroundAttempt?.abort();
    // A failure to connect is reported to the requests that are waiting for the connection.
    if (this.#connecting) await this.#connecting.catch(() => undefined);
    await Promise.all([this.#connection?.close(), ...this.#left]);
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @deprecated Do not call this method. The client handles socket events internally. */
  onData(chunk: Buffer): void {
    this.#connection?.link.onData(chunk);
  }

  /** @deprecated Do not call this method. The client handles socket events internally. */
  onWritable(): void {
    this.#connection?.link.onWritable();
  }

  /** @deprecated Do not call this method. The client handles socket events internally. */
  onEnd(): void {
    this.#connection?.link.onEnd();
  }

  /** @deprecated Do not call this method. The client handles socket events internally. */
  onClose(error: Error | undefined): void {
    this.#connection?.link.onClose(error);
  }

  #sendWith<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: NoInfer<DeepPartial<Request>>,
    more: NoInfer<DeepPartial<Request>> | undefined,
  ): Promise<Reply> {
    return this.#send(
      exchange,
      // Ignore the index that `keys.map(client.get, client)` passes. A number after a value was
      // probably meant as a TTL, so let validation reject it.
      (typeof more === "number" ? more !== 0 && "value" in Object(request) : more)
        ? Object.assign({}, normalizeRequest(exchange, more as DeepPartial<Request>), request)
        : request,
    );
  }

  #send<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    return this.#requests.send(exchange, request);
  }

  async #reconnectAndSend<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
    attempt: Attempt | undefined,
  ): Promise<Reply> {
    // Copy the request, because the caller may reuse its buffers while the client connects.
    const { requests } = exchange;
    const encoded = requests.encode(requests.fromPartial(request)).finish();
    if (attempt) attempt.encoded = encoded;
    const copy = requests.decode(encoded) as DeepPartial<Request>;
    return (await this.#reconnect()).send(exchange, copy, attempt);
  }

  /** Returns a connection for background work, which `close` does not wait for. */
  async #resume(): Promise<ClientConnection> {
    return this.#connection?.isUsable ? this.#connection : this.#reconnect("resume");
  }

  /**
   * Opens a new connection. Concurrent callers share one attempt, and resume in order before any
   * later request is sent.
   */
  #reconnect(purpose: "request" | "resume" = "request"): Promise<ClientConnection> {
    if (this.#closing.signal.aborted) return Promise.reject(closedError());
    if (this.#connecting === undefined) {
      const settle = (connection?: ClientConnection) => {
        this.#connection = connection;
        this.#connecting = undefined;
        this.#backgroundAttempt = undefined;
      };
      this.#backgroundAttempt = new AbortController();
      this.#connecting = this.#open(this.#backgroundAttempt.signal);
      this.#connecting.then(settle, () => settle());
    }
    if (purpose === "request") this.#backgroundAttempt = undefined;
    return this.#connecting;
  }

  async #recordTtl<Reply extends { readonly ttl: number }>(sent: Promise<Reply>): Promise<Reply> {
    const reply = await sent;
    if (reply.ttl > 0) this.#shortestTtlMs = Math.min(this.#shortestTtlMs, reply.ttl * 1_000);
    return reply;
  }

  async #open(signal?: AbortSignal): Promise<ClientConnection> {
    const [first, second] = this.#openers;
    if (first && !second) return first(signal);
    const [connection, opener] = await openServing(this.#openers, signal);
    this.#monitor(connection, opener);
    return connection;
  }

  #monitor(connection: ClientConnection, opener: Opener): void {
    const { timeoutMs = Number.POSITIVE_INFINITY } = this.#options;
    monitor(connection, {
      rivals: this.#openers.filter((other) => other !== opener),
      patienceMs: () => patienceFor(Math.min(timeoutMs, this.#shortestTtlMs / 2)),
      onMove: (next, nextOpener) => {
        if (!connection.isUsable) return next.link.destroy();
        this.#connection = next;
        connection.handOver(next);
        const closed: Promise<void> = connection.close().then(() => void this.#left.delete(closed));
        this.#left.add(closed);
        this.#monitor(next, nextOpener);
      },
    });
  }

  async #openAt(address: ServerAddress, signal?: AbortSignal): Promise<ClientConnection> {
    const timeoutMs = this.#options.timeoutMs ?? Number.POSITIVE_INFINITY;
    const socket = await inRootContext(() =>
      dial({ ...address, signal }, this.#options.connectTimeoutMs ?? timeoutMs),
    );
    const connection = new ClientConnection(socket, timeoutMs, this.#openers.length > 1);
    if (!this.#login) return connection;
    try {
      const login = connection.send(exchanges.authenticate, this.#login);
      await (signal ? orAborted(login, signal) : login);
      return connection;
    } catch (error) {
      connection.link.destroy();
      throw error;
    }
  }
}

interface ServerAddress extends HostPort {
  readonly tls?: ConnectionOptions;
}

function serverAddressOf(tls: ConnectionOptions | undefined, address = ""): ServerAddress {
  const { scheme, rest } = splitScheme(address.trim());
  const isKnown = ["", "tcp", "tls"].includes(scheme);
  const parsed = isKnown
    ? parseRemoteAddress(rest.replace(/\/$/, ""), defaultPort)
    : "the scheme must be tcp or tls";
  if (typeof parsed === "string") {
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `Cannot use the address "${address}": ${parsed}`,
    );
  }
  if (!tls && scheme !== "tls") return parsed;
  return {
    ...parsed,
    tls: { ...(isHostName(parsed.host) && { servername: parsed.host }), ...tls },
  };
}

/** Extracts the credentials from a user object, which may have other properties too. */
function loginOf(user: DeepPartial<Native.AuthRequest>): Native.AuthRequest {
  return normalizeRequest(exchanges.authenticate, loginRules.read(user));
}

function keyOf(key: Bytes): Uint8Array {
  return toBytes(key, "Cannot use a key");
}
