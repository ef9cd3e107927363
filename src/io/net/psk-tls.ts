// TLS 1.3 between two processes that share a key. The key authenticates both sides, so neither has
// a certificate.

import { createECDH, createHash } from "node:crypto";
import { once } from "node:events";
import type { Duplex } from "node:stream";
import { connect, createServer, type TLSSocket } from "node:tls";
import type { HostPort } from "../../base/text/address.ts";
import { pskSettings as settings } from "./tunnel.ts";

const handshakeTimeout = 15_000;
const maxConnections = 64;

/** Starts a Diffie-Hellman exchange, whose private half exists only in memory. */
export function createKeyExchange() {
  const exchange = createECDH("prime256v1");
  return {
    publicKey: exchange.generateKeys("base64"),
    keyWith: (peer: string) =>
      createHash("sha256").update(exchange.computeSecret(peer, "base64")).digest(),
  };
}

/** Runs the client's handshake on `stream`, which is destroyed together with the result. */
export async function connectWithKey(stream: Duplex, psk: Buffer): Promise<TLSSocket> {
  const socket = connect({
    ...settings,
    socket: stream,
    pskCallback: () => ({ psk, identity: "portal" }),
    // Node calls this only if the server has ignored the key and has sent a trusted certificate.
    checkServerIdentity: () => new Error("the server does not know the key"),
  });
  socket.on("error", () => {}).once("close", () => stream.destroy());
  const timer = setTimeout(() => socket.destroy(new Error("no response")), handshakeTimeout);
  await once(socket, "secureConnect").finally(() => clearTimeout(timer));
  return socket;
}

/**
 * Serves `source`, which is an address or an open stream, until a client has proved that it knows
 * the key. Resolves once it listens. `accepted` is undefined if no such client arrives in time.
 */
export async function acceptWithKey(source: HostPort | Duplex, psk: Buffer) {
  const server = createServer({ ...settings, handshakeTimeout, pskCallback: () => psk });
  server.maxConnections = maxConnections;
  server.on("error", () => {}).on("tlsClientError", (_, socket) => socket.destroy());
  if ("port" in source) await once(server.listen({ ...source, exclusive: true }), "listening");
  else server.emit("connection", source);
  const accepted = once(server, "secureConnection", {
    signal: AbortSignal.timeout(handshakeTimeout),
  })
    .then(([socket]) => (socket as TLSSocket).setNoDelay().on("error", () => {}))
    .catch(() => undefined)
    .finally(() => server.on("secureConnection", (late) => late.destroy()).close());
  return { accepted };
}
