// Runs the handshake of a channel's credentials on each connection that the transport opens. Unlike
// the transport's own TLS, it does not require the server to select h2 by ALPN. Neither does grpc-js,
// and some load balancers that terminate TLS select nothing.

import type { Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { orAborted } from "../../../base/async/abort.ts";
import { isHostName } from "../../../base/text/address.ts";
import { connectionOver, type Network } from "../../../io/net/network.ts";
import { nodeTls } from "../../../io/node-modules.ts";
import { hideUnverifiedCertificate } from "../auth-context.ts";
import type { ChannelOptions } from "../options.ts";
import { type GrpcUri, uriToString } from "../target-uri.ts";
import type { CallCredentials } from "./call-credentials.ts";
import { parseChannelTarget } from "./targets.ts";

/** A connection whose handshake has completed. */
export interface SecureConnectResult {
  /** The socket that carries HTTP/2 from now on. */
  socket: Socket;
  /** True if the connection uses TLS. */
  secure: boolean;
}

/** Secures the connections of one channel. */
export interface SecureConnector {
  /** Performs the handshake on a connected socket. */
  connect(socket: Socket): Promise<SecureConnectResult>;
  /** Resolves when `connect` may be called, for example once the certificates are loaded. */
  waitForReady(): Promise<void>;
  /** Returns the credentials that the channel adds to every call. */
  getCallCredentials(): CallCredentials;
  /** Releases the connector's resources when its channel no longer needs it. */
  destroy(): void;
}

/** Returns a network whose outgoing connections have passed through `connector`. */
export function withConnector(network: Network, connector: SecureConnector): Network {
  return {
    listen: (options, onConnection) => network.listen(options, onConnection),
    async connect(options) {
      const { signal = new AbortController().signal } = options;
      await orAborted(Promise.resolve(connector.waitForReady()), signal);
      const plain = (await network.connect(options)).handOver(Buffer.alloc(0)) as Socket;
      // The connector expects a new socket, which starts to flow when it gets a "data" listener.
      Object.assign(plain, { readableFlowing: null });
      try {
        const { socket } = await orAborted(Promise.resolve(connector.connect(plain)), signal);
        if (socket.destroyed) throw new Error("Connection closed before starting HTTP/2 handshake");
        socket.once("close", () => plain.destroy());
        if (options.unref) socket.unref?.();
        hideUnverifiedCertificate(socket);
        return connectionOver(socket);
      } catch (error) {
        plain.destroy();
        throw error;
      }
    },
  };
}

/**
 * Starts TLS on a connected socket. The certificate is verified against the target's host or its
 * override, regardless of `:authority`.
 */
export function startTls(
  socket: Socket,
  tls: ConnectionOptions,
  target: GrpcUri,
  options: ChannelOptions,
): Promise<SecureConnectResult> {
  return new Promise((resolve, reject) => {
    const name =
      options["grpc.ssl_target_name_override"] ||
      parseChannelTarget(uriToString(target), options).host;
    const { checkServerIdentity = nodeTls().checkServerIdentity } = tls;
    socket.allowHalfOpen = false;
    const secure = nodeTls().connect({
      ...tls,
      socket,
      ALPNProtocols: ["h2"],
      // SNI does not allow IP addresses.
      servername: isHostName(name) ? name : "",
      checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
    });
    secure.on("error", reject);
    secure.once("close", () => reject(new Error("Socket closed")));
    secure.once("secureConnect", () => resolve({ socket: secure, secure: true }));
  });
}
