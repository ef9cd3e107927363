// Certificate providers, which supply certificates that may be rotated while a process runs.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { readSmallFile } from "../../../io/disk/text-file.ts";
import { LogVerbosity } from "../constants.ts";
import { log } from "../logging.ts";
import { unlimited } from "../options.ts";
import { messageOf } from "../statuses.ts";

export interface CaCertificateUpdate {
  caCertificate: Buffer;
}

export interface IdentityCertificateUpdate {
  certificate: Buffer;
  privateKey: Buffer;
}

/** A listener receives null if the certificates are unavailable. */
export type CaCertificateUpdateListener = (update: CaCertificateUpdate | null) => void;
export type IdentityCertificateUpdateListener = (update: IdentityCertificateUpdate | null) => void;

export interface CertificateProvider {
  addCaCertificateListener(listener: CaCertificateUpdateListener): void;
  removeCaCertificateListener(listener: CaCertificateUpdateListener): void;
  addIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void;
  removeIdentityCertificateListener(listener: IdentityCertificateUpdateListener): void;
}

export interface FileWatcherCertificateProviderConfig {
  certificateFile?: string | undefined;
  privateKeyFile?: string | undefined;
  caCertificateFile?: string | undefined;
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
