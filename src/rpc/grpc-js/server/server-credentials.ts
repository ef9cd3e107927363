// Server credentials, which define how one address of a server is secured. As in grpc-js, a subclass
// may supply its certificates later and replace them while the server runs.

import type { SecureContextOptions, TlsOptions } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { tlsDefaults } from "../tls-defaults.ts";
import type { ServerInterceptor } from "./server-intercepting-call.ts";

/** One identity that a TLS server can present. */
export interface KeyCertPair {
  /** The certificate's private key in PEM format. */
  private_key: Buffer;
  /** The certificate chain in PEM format. */
  cert_chain: Buffer;
}

/** Receives new certificates, or null if there are none and connections must be refused. */
export type SecureContextWatcher = (context: SecureContextOptions | null) => void;

/** Defines whether and how one address of a server uses TLS. */
export abstract class ServerCredentials {
  readonly #serverOptions: TlsOptions | null;
  readonly #watchers = new Set<SecureContextWatcher>();
  #context: SecureContextOptions | null;

  /** `serverOptions` is null for a server without TLS. */
  constructor(serverOptions: TlsOptions | null, context?: SecureContextOptions) {
    this.#serverOptions = serverOptions;
    this.#context = context ?? null;
  }

  /** Creates credentials for connections without TLS. */
  static createInsecure(): ServerCredentials {
    return new StaticServerCredentials(null);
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
    if (rootCerts !== null && !Buffer.isBuffer(rootCerts))
      throw new TypeError("rootCerts must be null or a Buffer");
    if (!Array.isArray(keyCertPairs)) throw new TypeError("keyCertPairs must be an array");
    if (typeof checkClientCertificate !== "boolean")
      throw new TypeError("checkClientCertificate must be a boolean");
    for (const [index, pair] of keyCertPairs.entries()) {
      if (typeof pair !== "object" || pair === null)
        throw new TypeError(`keyCertPair[${index}] must be an object`);
      for (const name of ["private_key", "cert_chain"] as const)
        if (!Buffer.isBuffer(pair[name]))
          throw new TypeError(`keyCertPair[${index}].${name} must be a Buffer`);
    }
    return new StaticServerCredentials(
      { requestCert: checkClientCertificate, rejectUnauthorized: true },
      {
        ...tlsDefaults(rootCerts),
        key: keyCertPairs.map((pair) => pair.private_key),
        cert: keyCertPairs.map((pair) => pair.cert_chain),
      },
    );
  }

  /**
   * The current TLS options. This is a getter so that logging the credentials does not print the
   * private keys.
   */
  get tls(): TlsOptions | undefined {
    if (!this._isSecure()) return undefined;
    return { ...this._getConstructorOptions(), ...this._getSecureContextOptions() };
  }

  /** Returns true if both credentials secure connections in the same way. */
  abstract _equals(other: ServerCredentials): boolean;

  /** Returns true if connections use TLS. */
  _isSecure(): boolean {
    return this.#serverOptions !== null;
  }

  /** Returns the TLS options that never change, or null without TLS. */
  _getConstructorOptions(): TlsOptions | null {
    return this.#serverOptions;
  }

  /** Returns the current certificates, or null if there are none. */
  _getSecureContextOptions(): SecureContextOptions | null {
    return this.#context;
  }

  /** A server refuses credentials that return any interceptors, because it would not run them. */
  _getInterceptors(): ServerInterceptor[] {
    return [];
  }

  /** Subscribes to replacements of the certificates. */
  _addWatcher(watcher: SecureContextWatcher): void {
    this.#watchers.add(watcher);
  }

  /** Ends a subscription of `_addWatcher`. */
  _removeWatcher(watcher: SecureContextWatcher): void {
    this.#watchers.delete(watcher);
  }

  /**
   * Returns the number of subscribers, so that a subclass can stop reloading unused certificates.
   */
  protected getWatcherCount(): number {
    return this.#watchers.size;
  }

  /** Replaces the certificates for new connections. With null, new connections are refused. */
  protected updateSecureContextOptions(context: SecureContextOptions | null): void {
    this.#context = context;
    for (const watcher of this.#watchers) watcher(context);
  }
}

/** Credentials that never change, and that verify every client certificate that they request. */
export class StaticServerCredentials extends ServerCredentials {
  _equals(other: ServerCredentials): boolean {
    return other instanceof StaticServerCredentials && isDeepStrictEqual(this.tls, other.tls);
  }
}
