// Carries one connection to a service of another machine inside TLS 1.3. Both ends know a key, which
// authenticates them to each other (see psk-tls.ts).
//
// The client names the service as its PSK identity. The server connects to that service, and then
// sends one byte. The client sends nothing before that byte, so a refusal never loses a request.

import { once } from "node:events";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { SecureContext, Server, TLSSocket } from "node:tls";
import { nodeTls } from "../node-modules.ts";
import type { Clock } from "../time/clock.ts";
import { type Connection, connectionOver } from "./network.ts";

export interface TunnelServerDependencies {
  readonly clock: Clock;
  /** Returns the key of the port on which a client has arrived, or undefined to refuse it. */
  keyOf(port: number): string | undefined;
  /** Connects to the service that an authenticated client has named. */
  connect(port: number, service: string): Promise<Connection | undefined>;
}

/**
 * OpenSSL ties the key from a callback to SHA-256, and ignores it with any other cipher suite. With
 * Node's default list of curves, a handshake takes almost four times the CPU time.
 */
export const pskSettings = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
  ecdhCurve: "X25519",
} as const;
const handshakeTimeout = 10_000;
/** How long a client may keep sending after the service has closed. */
const lingerMs = 5_000;
const noBytes = Buffer.alloc(0);

export class TunnelClient {
  /** Building a context costs more than a handshake. */
  #secureContext: SecureContext | undefined;

  /** Takes over `plain`. Resolves once the service has accepted the connection. */
  async open(plain: Connection, key: string, service: string, signal: AbortSignal) {
    // Without a trusted certificate, only the key can authenticate the server.
    this.#secureContext ??= nodeTls().createSecureContext({ ...pskSettings, ca: [] });
    const socket = nodeTls().connect({
      socket: plain.handOver(noBytes),
      secureContext: this.#secureContext,
      pskCallback: () => ({ psk: Buffer.from(key, "base64"), identity: service }),
      checkServerIdentity: () => new Error("the server does not know the key"),
      rejectUnauthorized: true,
    });
    socket.on("error", () => {});
    try {
      await once(socket, "readable", { signal });
      if (socket.read(1) === null) throw new Error("the connection was refused behind the tunnel");
      return connectionOver(socket);
    } catch (error) {
      socket.destroy();
      throw signal.aborted ? signal.reason : error;
    }
  }
}

export class TunnelServer {
  readonly #dependencies: TunnelServerDependencies;
  readonly #server: Server;
  readonly #services = new WeakMap<Socket, string>();

  constructor(dependencies: TunnelServerDependencies) {
    this.#dependencies = dependencies;
    const pskCallback = (socket: TLSSocket, service: string) => {
      const key = dependencies.keyOf(socket.localPort ?? 0);
      this.#services.set(socket, service);
      return key ? Buffer.from(key, "base64") : null;
    };
    this.#server = nodeTls().createServer({ ...pskSettings, handshakeTimeout, pskCallback });
    this.#server.on("tlsClientError", (_, socket) => socket.destroy());
    this.#server.on("secureConnection", (socket) => void this.#serve(socket));
  }

  /** Takes over `plain`, and returns its stream. That closes together with the tunnel. */
  accept(plain: Connection): Duplex {
    const stream = plain.handOver(noBytes);
    // A client that leaves during the handshake would otherwise hold its socket until the timeout.
    stream.allowHalfOpen = false;
    this.#server.emit("connection", stream);
    return stream;
  }

  async #serve(socket: TLSSocket): Promise<void> {
    const { clock, connect } = this.#dependencies;
    socket.allowHalfOpen = true;
    const name = this.#services.get(socket.on("error", () => {})) ?? "";
    const service = await connect(socket.localPort ?? 0, name).catch(() => undefined);
    if (!service || socket.destroyed) return void (service ?? socket).destroy();
    socket.write("\n");
    relay(socket, service, clock);
  }
}

/**
 * A service may answer and close without reading the whole request. Closing the tunnel at that moment
 * would reset it and destroy the response, so the client's data is discarded for a while instead.
 */
function relay(client: TLSSocket, service: Connection, clock: Clock): void {
  service.handler = {
    // The service's chunks may be views of a shared buffer.
    onData: (chunk) => void (client.write(Buffer.from(chunk)) || service.pause()),
    onWritable: () => client.resume(),
    onEnd: () => client.end(),
    onClose: () => {
      client.end().resume();
      client.once("data", () => clock.setTimer(lingerMs, () => client.destroy()));
    },
  };
  client.on("drain", () => service.resume()).on("end", () => service.end());
  client.on("data", (chunk: Buffer) => service.write(chunk) || client.pause());
  // After a clean close, the service closes itself once it has received the client's last data.
  client.on("close", () => (client.readableEnded && client.writableFinished) || service.destroy());
}
