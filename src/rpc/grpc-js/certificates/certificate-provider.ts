// Certificate providers, which supply certificates that may be rotated while a process runs.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { readSmallFile } from "../../../io/disk/text-file.ts";
import { LogVerbosity } from "../constants.ts";
import { log } from "../logging.ts";
import { unlimited } from "../options.ts";
import { messageOf } from "../statuses.ts";

/** The certificate authorities that a provider currently trusts. */
export interface CaCertificateUpdate {
  /** The trusted certificates in PEM format. */
  caCertificate: Buffer;
}

/** The certificate and key with which a process currently identifies itself. */
export interface IdentityCertificateUpdate {
  /** The certificate chain in PEM format. */
  certificate: Buffer;
  /** The certificate's private key in PEM format. */
  privateKey: Buffer;
}

/** A listener receives null if the certificates are unavailable. */
export type CaCertificateUpdateListener = (update: CaCertificateUpdate | null) => void;
/** Receives a new certificate and key, or null if they are unavailable. */
export type IdentityCertificateUpdateListener = (update: IdentityCertificateUpdate | null) => void;

/** Supplies certificates that may be rotated while the process runs. */
export interface CertificateProvider {
  /** Subscribes to the trusted certificate authorities. */
  addCaCertificateListener(listener: CaCertificateUpdateListener): void;
  /** Ends a subscription of `addCaCertificateListener`. */
  removeCaCertificateListener(listener: CaCertificateUpdateListener): void;
  /** Subscribes to the process's own certificate and key. */
  addIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void;
  /** Ends a subscription of `addIdentityCertificateListener`. */
  removeIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void;
}

/** The files that a provider reads. Set `certificateFile`, `caCertificateFile` or both. */
export interface FileWatcherCertificateProviderConfig {
  /** The path of the certificate chain. It requires `privateKeyFile`. */
  certificateFile?: string | undefined;
  /** The path of the private key. It requires `certificateFile`. */
  privateKeyFile?: string | undefined;
  /** The path of the trusted certificate authorities. */
  caCertificateFile?: string | undefined;
  /** The interval at which the files are read again. */
  refreshIntervalMs: number;
}

/** Reads certificates from files for each new listener, and periodically while it has listeners. */
export class FileWatcherCertificateProvider implements CertificateProvider {
  readonly #config: FileWatcherCertificateProviderConfig;
  readonly #caListeners = new Set<CaCertificateUpdateListener>();
  readonly #identityListeners = new Set<IdentityCertificateUpdateListener>();
  /** The files that could not be read last time, so that each failure is logged once. */
  readonly #unreadable = new Set<string>();
  #timer: NodeJS.Timeout | undefined;
  #isReading = false;

  constructor(config: FileWatcherCertificateProviderConfig) {
    const { certificateFile, privateKeyFile, caCertificateFile } = config;
    if ((certificateFile === undefined) !== (privateKeyFile === undefined))
      throw new Error("certificateFile and privateKeyFile must be set or unset together");
    if (certificateFile === undefined && caCertificateFile === undefined)
      throw new Error("At least one of certificateFile and caCertificateFile must be set");
    this.#config = config;
  }

  addCaCertificateListener(listener: CaCertificateUpdateListener): void {
    this.#caListeners.add(listener);
    this.#watch();
  }

  removeCaCertificateListener(listener: CaCertificateUpdateListener): void {
    this.#caListeners.delete(listener);
    this.#stopIfUnused();
  }

  addIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void {
    this.#identityListeners.add(listener);
    this.#watch();
  }

  removeIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void {
    this.#identityListeners.delete(listener);
    this.#stopIfUnused();
  }

  #watch(): void {
    const intervalMs = Math.min(this.#config.refreshIntervalMs, unlimited);
    this.#timer ??= setInterval(() => void this.#refresh(), intervalMs).unref();
    void this.#refresh();
  }

  #stopIfUnused(): void {
    if (this.#caListeners.size + this.#identityListeners.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #refresh(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    const { certificateFile, privateKeyFile, caCertificateFile } = this.#config;
    const [certificate, privateKey, caCertificate] = await Promise.all(
      [certificateFile, privateKeyFile, caCertificateFile].map((path) => this.#read(path)),
    );
    this.#isReading = false;
    const identity = certificate && privateKey ? { certificate, privateKey } : null;
    for (const listener of [...this.#identityListeners]) invokeCallback(listener, identity);
    for (const listener of [...this.#caListeners])
      invokeCallback(listener, caCertificate ? { caCertificate } : null);
  }

  async #read(path: string | undefined): Promise<Buffer | undefined> {
    if (path === undefined) return undefined;
    try {
      const bytes = await readSmallFile(systemDisk, path);
      if (bytes === undefined) throw new Error("it is missing or too large");
      this.#unreadable.delete(path);
      return bytes;
    } catch (error) {
      if (!this.#unreadable.has(path))
        log(LogVerbosity.ERROR, `Cannot read ${path}: ${messageOf(error)}`);
      this.#unreadable.add(path);
      return undefined;
    }
  }
}
