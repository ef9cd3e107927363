// Opens HTTP/1.1 requests to peers, with or without TLS, and enforces a connect timeout. Idle
// connections are pooled for slightly less time than the peer keeps them open.

import http from "node:http";
import https from "node:https";
import type { OnReadOpts, Socket } from "node:net";
import type { ConnectionOptions, SecureContext } from "node:tls";
import { withDial } from "../../io/net/dial.ts";
import { normalizeTlsOptions } from "../../io/net/tls-trust.ts";
import { nodeTls } from "../../io/node-modules.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { PeerAddress } from "./peer-url.ts";

/** A peer closes idle connections after 5 s. */
const idleConnections = { keepAlive: true, timeout: 4500, maxFreeSockets: 8 };

/** Both ends allow this long for a TLS handshake, as in etcd. */
export const handshakeTimeoutMs = 10_000;

/** TLS options for dialing https and unixs URLs, such as `cert`, `key` and `ca`. */
export type PeerDialTls = ConnectionOptions;

export interface PeerRequest {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Gives the request a connection of its own, whose received bytes go to this callback. The callback
   * is not used for TLS to a host name.
   */
  readonly onread?: OnReadOpts;
}

/** The agent for pooled connections, and the agent for connections that serve one request. */
type Agents = Readonly<Record<"pooled" | "single", http.Agent>>;

interface SecureAgents extends Agents {
  /** Returns the context that all connections share, because parsing the CAs blocks the event loop. */
  context(): SecureContext;
}

export class PeerDialer {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #plain: Agents;
  readonly #localAddress: string | undefined;
  #secure: SecureAgents;

  /**
   * `localAddress` is the source address of outgoing connections. By default the operating system
   * chooses it.
   */
  constructor(
    clock: Clock,
    timeoutMs: number,
    tls: PeerDialTls | undefined,
    localAddress?: string,
  ) {
    this.#localAddress = localAddress;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#plain = createAgents((options) => new http.Agent(options), timeoutMs);
    this.#secure = secureAgents(tls, this.#timeoutMs);
  }

  /** Sets the TLS options for new connections and closes idle connections that use the old ones. */
  setTls(tls: PeerDialTls | undefined): void {
    const old = this.#secure;
    this.#secure = secureAgents(tls, this.#timeoutMs);
    dropIdle(old.pooled);
  }

  /** Starts a request. Failures are emitted as its "error" event. */
  open(address: PeerAddress, request: PeerRequest): http.ClientRequest {
    const { host, port, socketPath, secure } = address;
    const localAddress = this.#localAddress;
    const from = localAddress === undefined ? {} : { localAddress };
    const target = socketPath === undefined ? { host, port, ...from } : { socketPath };
    // Use the host from the URL instead of the dialed address, because the peer's certificate is
    // verified against it.
    const headers = { Host: hostOf(address.url), Connection: "keep-alive", ...request.headers };
    const shared = secure ? { secureContext: this.#secure.context() } : {};
    const options = { ...target, ...shared, ...request, headers };
    const kind = request.onread === undefined ? "pooled" : "single";
    const clientRequest = secure
      ? https.request({ ...options, agent: this.#secure[kind] })
      : http.request({ ...options, agent: this.#plain[kind] });
    clientRequest.setNoDelay(true);
    clientRequest.once("socket", (socket) => this.#limitConnectTime(clientRequest, socket, secure));
    return clientRequest;
  }

  close(): void {
    for (const { pooled, single } of [this.#plain, this.#secure]) {
      pooled.destroy();
      single.destroy();
    }
  }

  #limitConnectTime(request: http.ClientRequest, socket: Socket, secure: boolean): void {
    if (request.reusedSocket) return;
    const limit = (step: string, event: string, timeoutMs: number): void => {
      const fail = () => request.destroy(new Error(`${step} timed out after ${timeoutMs} ms`));
      const timer = this.#clock.setTimer(timeoutMs, fail, { unref: true });
      const done = (): void => timer.cancel();
      socket.once(event, done).once("close", done);
    };
    if (socket.connecting) limit("connection attempt", "connect", this.#timeoutMs);
    if (secure) limit("TLS handshake", "secureConnect", this.#timeoutMs + handshakeTimeoutMs);
  }
}

function hostOf(url: string): string {
  return /^\w+:\/\/([^/]+)/.exec(url)?.[1] ?? "localhost";
}

function secureAgents(tls: PeerDialTls | undefined, timeoutMs: number): SecureAgents {
  const secure = normalizeTlsOptions(tls ?? {});
  let context: SecureContext | undefined;
  return {
    ...createAgents((options) => new https.Agent({ ...secure, ...options }), timeoutMs),
    context: () => (context ??= nodeTls().createSecureContext(secure)),
  };
}

function createAgents(
  create: (options: http.AgentOptions) => http.Agent,
  timeoutMs: number,
): Agents {
  return {
    pooled: withDial(create(idleConnections), timeoutMs),
    single: withDial(create({ keepAlive: false }), timeoutMs),
  };
}

function dropIdle(agent: http.Agent): void {
  for (const sockets of Object.values(agent.freeSockets)) {
    for (const socket of sockets ?? []) socket.destroy();
  }
}
