// Channel and server credentials whose certificates come from providers. Each new connection uses the
// latest certificates, and none is made or accepted while a provider has none.

import type { SecureContextOptions } from "node:tls";
import { CallCredentials } from "../client/call-credentials.ts";
import {
  ChannelCredentials,
  type VerifyOptions,
  verificationOf,
} from "../client/channel-credentials.ts";
import { type SecureConnector, startTls } from "../client/handshake.ts";
import type { ChannelOptions } from "../options.ts";
import { type SecureContextWatcher, ServerCredentials } from "../server/server-credentials.ts";
import type { GrpcUri } from "../target-uri.ts";
import { tlsDefaults } from "../tls-defaults.ts";
import type {
  CaCertificateUpdate,
  CertificateProvider,
  IdentityCertificateUpdate,
} from "./certificate-provider.ts";

/** Creates credentials that trust the roots of `ca`, and present the certificate of `identity`. */
export function createCertificateProviderChannelCredentials(
  ca: CertificateProvider,
  identity: CertificateProvider | null,
  verifyOptions?: VerifyOptions,
): ChannelCredentials {
  return new ProviderChannelCredentials({ ca, identity }, verifyOptions ?? {});
}

/**
 * Creates credentials that present the certificate of `identity`, and verify clients against the
 * roots of `ca`. grpc-js declares the first two parameters under each other's names, but uses them
 * in this order.
 */
export function createCertificateProviderServerCredentials(
  identity: CertificateProvider,
  ca: CertificateProvider | null,
  requireClientCertificate: boolean,
): ServerCredentials {
  return new ProviderServerCredentials({ ca, identity }, requireClientCertificate);
}

interface Providers {
  readonly ca: CertificateProvider | null;
  readonly identity: CertificateProvider | null;
}

class ProviderChannelCredentials extends ChannelCredentials {
  readonly #providers: Providers;
  readonly #verifyOptions: VerifyOptions;

  constructor(providers: Providers, verifyOptions: VerifyOptions) {
    super();
    this.#providers = providers;
    this.#verifyOptions = verifyOptions;
  }

  _isSecure(): boolean {
    return true;
  }

  _equals(other: ChannelCredentials): boolean {
    return (
      other instanceof ProviderChannelCredentials &&
      areSame(this.#providers, other.#providers) &&
      this.#verifyOptions.checkServerIdentity === other.#verifyOptions.checkServerIdentity &&
      this.#verifyOptions.rejectUnauthorized === other.#verifyOptions.rejectUnauthorized
    );
  }

  _createSecureConnector(
    target: GrpcUri,
    options: ChannelOptions,
    callCredentials = CallCredentials.createEmpty(),
  ): SecureConnector {
    let latest: SecureContextOptions | null = null;
    let destroy = () => {};
    const ready = new Promise<void>((resolve) => {
      destroy = subscribe(this.#providers, (context) => {
        latest = context;
        resolve();
      });
    });
    return {
      connect: async (socket) => {
        if (latest === null) throw new Error("Failed to load credentials");
        return startTls(
          socket,
          { ...latest, ...verificationOf(this.#verifyOptions) },
          target,
          options,
        );
      },
      waitForReady: () => ready,
      getCallCredentials: () => callCredentials,
      destroy,
    };
  }
}

class ProviderServerCredentials extends ServerCredentials {
  readonly #providers: Providers;
  #unsubscribe: (() => void) | undefined;

  constructor(providers: Providers, requireClientCertificate: boolean) {
    super({ requestCert: providers.ca !== null, rejectUnauthorized: requireClientCertificate });
    this.#providers = providers;
  }

  _equals(other: ServerCredentials): boolean {
    return (
      other instanceof ProviderServerCredentials &&
      areSame(this.#providers, other.#providers) &&
      this.tls?.rejectUnauthorized === other.tls?.rejectUnauthorized
    );
  }

  override _addWatcher(watcher: SecureContextWatcher): void {
    super._addWatcher(watcher);
    this.#unsubscribe ??= subscribe(this.#providers, (context) =>
      this.updateSecureContextOptions(context),
    );
  }

  override _removeWatcher(watcher: SecureContextWatcher): void {
    super._removeWatcher(watcher);
    if (this.getWatcherCount() > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }
}

function areSame(ours: Providers, theirs: Providers): boolean {
  return ours.ca === theirs.ca && ours.identity === theirs.identity;
}

/**
 * Reports each update to `watcher`, starting once every provider has answered. Returns a function
 * that ends the subscription.
 */
function subscribe({ ca, identity }: Providers, watcher: SecureContextWatcher): () => void {
  let roots: CaCertificateUpdate | null | undefined;
  let own: IdentityCertificateUpdate | null | undefined;
  const report = () => {
    if ((ca && roots === undefined) || (identity && own === undefined)) return;
    if (roots === null || own === null) return watcher(null);
    watcher({
      ...tlsDefaults(roots?.caCertificate),
      ...(own && { cert: own.certificate, key: own.privateKey }),
    });
  };
  const onRoots = (update: CaCertificateUpdate | null) => {
    roots = update;
    report();
  };
  const onIdentity = (update: IdentityCertificateUpdate | null) => {
    own = update;
    report();
  };
  ca?.addCaCertificateListener(onRoots);
  identity?.addIdentityCertificateListener(onIdentity);
  return () => {
    ca?.removeCaCertificateListener(onRoots);
    identity?.removeIdentityCertificateListener(onIdentity);
  };
}
