// Server credentials, which define how one address of a server is secured.

import type { TlsOptions } from "node:tls";
import { checkBuffer, tlsDefaults } from "../tls-defaults.ts";

export interface KeyCertPair {
  private_key: Buffer;
  cert_chain: Buffer;
}

/** Defines whether and how one address of a server uses TLS. */
export class ServerCredentials {
  readonly #tls: TlsOptions | undefined;

  protected constructor(tls?: TlsOptions) {
    // Portal would never call a subclass's overrides, so the subclass would silently fail to secure
    // the connections.
    if (new.target !== ServerCredentials)
      throw new TypeError("ServerCredentials cannot be extended: use createSsl");
    this.#tls = tls;
  }

  static createInsecure(): ServerCredentials {
    return new ServerCredentials();
  }

  /**
   * Creates TLS credentials. With `checkClientCertificate`, clients must present a certificate that
   * chains to `rootCerts`.
   */
  static createSsl(
    rootCerts: Buffer | null,
    keyCertPairs: KeyCertPair[],
    checkClientCertificate = false,
  ): ServerCredentials {
    if (rootCerts !== null) checkBuffer(rootCerts, "rootCerts, unless it is null,");
    if (!Array.isArray(keyCertPairs)) throw new TypeError("keyCertPairs must be an array");
    if (typeof checkClientCertificate !== "boolean")
      throw new TypeError("checkClientCertificate must be a boolean");
    for (const [index, pair] of keyCertPairs.entries()) {
      checkBuffer(pair?.private_key, `keyCertPairs[${index}].private_key`);
      checkBuffer(pair.cert_chain, `keyCertPairs[${index}].cert_chain`);
    }
    return new ServerCredentials({
      ...tlsDefaults(rootCerts),
      key: keyCertPairs.map((pair) => pair.private_key),
      cert: keyCertPairs.map((pair) => pair.cert_chain),
      requestCert: checkClientCertificate,
      rejectUnauthorized: true,
    });
  }

  /**
   * The TLS options. This is a getter so that logging the credentials does not print the private
   * keys.
   */
  get tls(): TlsOptions | undefined {
    return this.#tls;
  }

  /**
   * Returns whether the credentials use TLS. This method is internal to grpc-js, but libraries call
   * it.
   */
  _isSecure(): boolean {
    return this.#tls !== undefined;
  }
}
