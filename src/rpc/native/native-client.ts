// The native protocol's client: one connection, any number of requests under way on it. Requests made in one turn of the
// event loop leave in one write. When the connection is lost, what is under way rejects with UNAVAILABLE and is not sent
// again; the next request connects and logs in anew.

import type { ConnectionOptions } from "node:tls";
import { inRootContext } from "../../base/async/call-context.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { orAborted } from "../../base/async/or-aborted.ts";
import { type Bytes, toBytes } from "../../base/encoding/to-bytes.ts";
import { LenientRules } from "../../base/options/lenient-rules.ts";
import { Kind, OptionRules } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import {
  type HostPort,
  isHostName,
  parseRemoteAddress,
  splitScheme,
} from "../../base/text/address.ts";
import type * as Native from "../../wire/generated/portal.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import { dial } from "../frames/dial.ts";
import { ClientConnection, closedError } from "./client-connection.ts";
import { type Exchange, exchanges } from "./exchanges.ts";
import { givenFields } from "./given-fields.ts";
import type { NativeWatch } from "./native-watch.ts";

export interface NativeClientOptions {
  /** "host:port", "tcp://host:port" or "tls://host:port". The port is 2378 when none is given. */
  readonly address: string;
  readonly tls?: ConnectionOptions;
  /** Whose connection it is, where the server knows users. */
  readonly auth?: { readonly name: string; readonly password: string } | { readonly token: string };
  /** @deprecated Use `auth`. */
  readonly user?: { readonly name: string; readonly password: string } | { readonly token: string };
  /** For each reply. Default Infinity; 0 says the same. */
  readonly timeoutMs?: number;
  /** For each connection that is made. Default: `timeoutMs`. */
  readonly connectTimeoutMs?: number;
  /** Gives up `connect`. */
  readonly signal?: AbortSignal;
}

const rules = new LenientRules<NativeClientOptions>("NativeClient", {
  address: Kind.text,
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
const loginRules = new LenientRules("a login", {
  name: Kind.any,
  password: Kind.any,
  token: Kind.any,
});
const usualPort = 2378;

/** Failures of requests are StatusErrors. */
export class NativeClient implements AsyncDisposable {
  readonly #options: NativeClientOptions;
  readonly #place: Place;
  #login: Native.AuthRequest | undefined;
  #connection: ClientConnection | undefined;
  #connecting: Promise<ClientConnection> | undefined;
  #isClosed = false;

  private constructor(options: NativeClientOptions) {
    // Options may be shared with a Client, for which 0 is no limit.
    this.#options =
      options.timeoutMs === 0 ? { ...options, timeoutMs: Number.POSITIVE_INFINITY } : options;
    this.#place = placeOf(options);
    const auth = options.user ?? options.auth;
    this.#login = auth ? loginOf(auth) : undefined;
  }

  /** Resolves when connected, and logged in where a user is given. Without a connection it rejects with the system's error. */
  static async connect(given: NativeClientOptions): Promise<NativeClient> {
    const options = rules.read(given);
    const client = new NativeClient(options);
    try {
      client.#connection = await client.#open(options.signal);
      return client;
    } catch (error) {
      throw error instanceof StatusError && error.notExecuted ? error.cause : error;
    }
  }

  async set(
    key: Bytes,
    value: Bytes,
    more?: DeepPartial<Native.SetRequest>,
  ): Promise<Native.SetResponse> {
    const pair = { key: keyOf(key), value: toBytes(value, "Cannot set a key") };
    return this.#askWith(exchanges.set, pair, more);
  }

  /** Undefined when there is no such key. */
  async get(
    key: Bytes,
    more?: DeepPartial<Native.GetRequest>,
  ): Promise<Native.GetResponse | undefined> {
    const reply = await this.#askWith(exchanges.get, { key: keyOf(key) }, more);
    return reply.found ? reply : undefined;
  }

  /** One key, or [key, rangeEnd). */
  async delete(
    key: Bytes,
    more?: DeepPartial<Native.DeleteRequest>,
  ): Promise<Native.DeleteResponse> {
    return this.#askWith(exchanges.delete, { key: keyOf(key) }, more);
  }

  async range(request: DeepPartial<Native.RangeRequest>): Promise<Native.RangeResponse> {
    return this.#ask(exchanges.range, givenFields(exchanges.range, request));
  }

  async txn(request: DeepPartial<Native.TxnRequest>): Promise<Native.TxnResponse> {
    return this.#ask(exchanges.txn, givenFields(exchanges.txn, request));
  }

  /** Rounded up to whole seconds, in which the protocol's messages count. */
  grantLease(options: { readonly ttlMs: number }): Promise<Native.LeaseGrantResponse>;
  /** @deprecated Use `grantLease({ ttlMs })`. */
  grantLease(ttlSeconds: number): Promise<Native.LeaseGrantResponse>;
  async grantLease(given: { readonly ttlMs: number } | number): Promise<Native.LeaseGrantResponse> {
    if (typeof given === "object") leaseRules.check(given);
    const ttl =
      typeof given === "object" ? leaseSecondsOf(given, Number.NaN) : Math.ceil(Number(given));
    if (Number.isSafeInteger(ttl)) return this.#ask(exchanges.grantLease, { ttl });
    throw new StatusError(Status.INVALID_ARGUMENT, "Cannot grant a lease: give a number as ttlMs");
  }

  /** Once; to be repeated well within the lease's time. */
  keepLeaseAlive(lease: bigint): Promise<Native.LeaseKeepAliveResponse> {
    return markHandled(this.#ask(exchanges.keepLeaseAlive, { lease }));
  }

  revokeLease(lease: bigint): Promise<Native.LeaseRevokeResponse> {
    return markHandled(this.#ask(exchanges.revokeLease, { lease }));
  }

  leaseTimeToLive(lease: bigint, keys = false): Promise<Native.LeaseTimeToLiveResponse> {
    return this.#ask(exchanges.leaseTimeToLive, { lease, keys });
  }

  /** From now on the client is this user's. The token is good for other clients, too. */
  async authenticate(user: DeepPartial<Native.AuthRequest>): Promise<Native.AuthResponse> {
    const login = loginOf(user);
    // A new connection must not fail on the old login, which may be why there is a new one.
    if (!this.#connection?.isUsable) this.#login = login;
    const reply = await this.#ask(exchanges.authenticate, login);
    this.#login = login;
    return reply;
  }

  hello(): Promise<Native.HelloResponse> {
    return this.#ask(exchanges.hello, { version: 1, client: "portal-kv" });
  }

  /**
   * Resolves when the server has created the watch: an async iterator of events, ended by leaving its loop, which throws
   * when the connection is lost. One that is not read holds up the whole connection in the end; a watch that is read
   * slowly wants a client of its own.
   */
  async watch(key: Bytes, more: DeepPartial<Native.WatchCreateRequest> = {}): Promise<NativeWatch> {
    const request = { ...givenFields(exchanges.watch, more || {}), key: keyOf(key) };
    const connection = this.#connection?.isUsable ? this.#connection : await this.#reconnect();
    return connection.watch(request);
  }

  /** Waits for what is under way, then closes the connection. */
  async close(): Promise<void> {
    this.#isClosed = true;
    // Its failure is told to the requests that wait for it.
    if (this.#connecting) await this.#connecting.catch(() => undefined);
    await this.#connection?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @deprecated Not for programs: the connection looks after itself. */
  onData(chunk: Buffer): void {
    this.#connection?.link.onData(chunk);
  }

  /** @deprecated Not for programs: the connection looks after itself. */
  onWritable(): void {
    this.#connection?.link.onWritable();
  }

  /** @deprecated Not for programs: the connection looks after itself. */
  onEnd(): void {
    this.#connection?.link.onEnd();
  }

  /** @deprecated Not for programs: the connection looks after itself. */
  onClose(error: Error | undefined): void {
    this.#connection?.link.onClose(error);
  }

  #askWith<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: NoInfer<DeepPartial<Request>>,
    more: NoInfer<DeepPartial<Request>> | undefined,
  ): Promise<Reply> {
    return this.#ask(
      exchange,
      // `keys.map(client.get, client)` gives the index. After a value, a number would be meant as a TTL.
      more && (typeof more !== "number" || "value" in Object(request))
        ? Object.assign({}, givenFields(exchange, more), request)
        : request,
    );
  }

  #ask<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    if (this.#connection?.isUsable) return this.#connection.ask(exchange, request);
    return this.#askAnew(exchange, request);
  }

  async #askAnew<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    // A copy: the caller may fill its buffers anew while we connect.
    const { requests } = exchange;
    const copy = requests.decode(requests.encode(requests.fromPartial(request)).finish());
    return (await this.#reconnect()).ask(exchange, copy as DeepPartial<Request>);
  }

  /** All who ask meanwhile share one attempt, and go on in their order before anybody else can. */
  #reconnect(): Promise<ClientConnection> {
    if (this.#isClosed) return Promise.reject(closedError());
    if (this.#connecting === undefined) {
      const settle = (connection?: ClientConnection) => {
        this.#connection = connection;
        this.#connecting = undefined;
      };
      this.#connecting = this.#open();
      this.#connecting.then(settle, () => settle());
    }
    return this.#connecting;
  }

  async #open(signal?: AbortSignal): Promise<ClientConnection> {
    const timeoutMs = this.#options.timeoutMs ?? Number.POSITIVE_INFINITY;
    const socket = await inRootContext(() =>
      dial({ ...this.#place, signal }, this.#options.connectTimeoutMs ?? timeoutMs),
    );
    const connection = new ClientConnection(socket, timeoutMs);
    if (!this.#login) return connection;
    try {
      const login = connection.ask(exchanges.authenticate, this.#login);
      await (signal ? orAborted(login, signal) : login);
      return connection;
    } catch (error) {
      connection.link.destroy();
      throw error;
    }
  }
}

interface Place extends HostPort {
  readonly tls?: ConnectionOptions;
}

function placeOf({ address = "", tls }: NativeClientOptions): Place {
  const { scheme, rest } = splitScheme(address.trim());
  const isKnown = ["", "tcp", "tls"].includes(scheme);
  const place = isKnown
    ? parseRemoteAddress(rest.replace(/\/$/, ""), usualPort)
    : "its scheme is neither tcp nor tls";
  if (typeof place === "string") {
    throw new StatusError(Status.INVALID_ARGUMENT, `Cannot use the address "${address}": ${place}`);
  }
  if (!tls && scheme !== "tls") return place;
  return { ...place, tls: { ...(isHostName(place.host) && { servername: place.host }), ...tls } };
}

/** A program's record of a user may say more than who it is. */
function loginOf(user: DeepPartial<Native.AuthRequest>): Native.AuthRequest {
  return givenFields(exchanges.authenticate, loginRules.read(user));
}

function keyOf(key: Bytes): Uint8Array {
  return toBytes(key, "Cannot use a key");
}
