// Serves connections that were accepted elsewhere. If the credentials use TLS, it performs the
// handshake first, with their current certificates.

import type { Duplex } from "node:stream";
import { nodeTls } from "../../../io/node-modules.ts";
import type { Acceptor } from "../../http2/listener.ts";
import { hideUnverifiedCertificate } from "../auth-context.ts";
import { LogVerbosity } from "../constants.ts";
import { log } from "../logging.ts";
import { messageOf } from "../statuses.ts";
import type { SecureContextWatcher, ServerCredentials } from "./server-credentials.ts";

/** Serves connections that were accepted elsewhere. */
export interface ConnectionInjector {
  /** Serves a connection, after a TLS handshake if the credentials require one. */
  injectConnection(connection: Duplex): void;
  /** Gracefully closes the current connections. Their calls have `graceTimeMs` to finish. */
  drain(graceTimeMs: number): void;
  /** Stops accepting connections. In-flight calls are allowed to finish. */
  destroy(): void;
}

/** Returns an acceptor that applies `credentials`. It watches them until it is closed. */
export function withCredentials(acceptor: Acceptor, credentials: ServerCredentials): Acceptor {
  const { tls } = credentials;
  const accept = (connection: Duplex) => {
    hideUnverifiedCertificate(connection);
    acceptor.accept(connection);
  };
  if (tls === undefined) return { ...acceptor, accept };
  // This server never listens. It only performs TLS handshakes.
  const secure = nodeTls().createServer(
    { handshakeTimeout: 10_000, ...tls, ALPNProtocols: ["h2"] },
    accept,
  );
  secure.on("tlsClientError", (_, socket) => socket.destroy());
  let hasCertificates = credentials._getSecureContextOptions() !== null;
  const watcher: SecureContextWatcher = (context) => {
    hasCertificates = false;
    if (context === null) return;
    try {
      secure.setSecureContext({ ...credentials._getConstructorOptions(), ...context });
      hasCertificates = true;
    } catch (error) {
      log(
        LogVerbosity.ERROR,
        `Refusing connections, because the new certificates are unusable: ${messageOf(error)}`,
      );
    }
  };
  credentials._addWatcher(watcher);
  let isWatching = true;
  return {
    ...acceptor,
    accept(connection) {
      if (!hasCertificates || !isWatching) return void connection.destroy();
      // A half-open socket would leak if the client disconnected during the handshake.
      connection.allowHalfOpen = false;
      secure.emit("connection", connection);
    },
    close(graceMs) {
      if (isWatching) credentials._removeWatcher(watcher);
      isWatching = false;
      return acceptor.close(graceMs);
    },
  };
}
