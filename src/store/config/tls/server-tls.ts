// Turns the client TLS flags into options for a TLS listener. The files are validated up front, so
// a missing, unreadable or mismatched file fails the start with an error that names it.

import { constants } from "node:crypto";
import { hostname } from "node:os";
import { join } from "node:path";
import type {
  DetailedPeerCertificate,
  SecureContextOptions,
  SecureVersion,
  TlsOptions,
} from "node:tls";
import { errorText } from "../../../base/error-text.ts";
import { checkTlsOptions } from "../../../io/net/tls-accept.ts";
import type { CertificateReport } from "../../../wire/certificate-report.ts";
import { ConfigError } from "../config-error.ts";
import { fingerprintOf } from "../file-reloader.ts";
import { isWildcard, type ListenUrl } from "../listen-url.ts";
import type { ServerConfig } from "../server-config.ts";
import { type CertificateRules, rejectionReason } from "./certificate-names.ts";
import { type LoadedPem, reportCertificates } from "./certificate-reports.ts";
import { cipherList } from "./cipher-suites.ts";
import { readAuthorities, readPair, readRevocations, readSystemAuthorities } from "./pem-files.ts";

export type TlsSettings = ServerConfig["tls"];

/** The settings and the certificate files in use, whether configured or generated. */
export interface TlsSource {
  readonly settings: TlsSettings;
  readonly certFile: string;
  readonly keyFile: string;
}

/** The part of the configuration that client TLS depends on. */
export type ClientTlsConfig = Pick<
  ServerConfig,
  "tls" | "dataDir" | "listenClientUrls" | "listenClientHttpUrls"
>;

/** The client TLS configuration at the time its files were loaded. */
export class ServerTls {
  readonly options: TlsOptions;
  readonly files: readonly string[];
  readonly fingerprint: string;
  readonly certificates: readonly CertificateReport[];
  /** Path of the certificate if --auto-tls generated it during this load. */
  readonly generatedCertificate: string | undefined;
  readonly #source: TlsSource;
  readonly #rules: CertificateRules;

  private constructor(source: TlsSource, generatedCertificate: string | undefined) {
    const { settings, certFile, keyFile } = source;
    const { trustedCaFile, crlFile, clientCertFile, clientKeyFile } = settings;
    const all = [certFile, keyFile, trustedCaFile, crlFile, clientCertFile, clientKeyFile];
    this.files = all.filter((file) => file !== "");
    this.fingerprint = fingerprintOf(this.files);
    this.options = readServerOptions(source, "");
    const bundle = { flag: "trusted-ca-file", file: trustedCaFile, pem: this.options.ca };
    this.certificates = reportCertificates([listenerChain(source, "", this.options)], bundle);
    // Portal never uses this pair, but like etcd it reports invalid files.
    if (clientCertFile !== "") readPair(clientCertFile, clientKeyFile, "client-");
    this.#rules = readRules(settings, "--client-crl-file");
    this.#source = source;
    this.generatedCertificate = generatedCertificate;
  }

  /**
   * Loads the files, or returns undefined if neither a certificate nor --auto-tls is set. Throws a
   * ConfigError if they are unusable.
   */
  static async load(config: ClientTlsConfig): Promise<ServerTls | undefined> {
    const { tls: settings } = config;
    if (settings.certFile === "" && !settings.autoTls) return undefined;
    const urls = [...config.listenClientUrls, ...config.listenClientHttpUrls];
    const generated =
      settings.certFile === ""
        ? await ensureAutoCertificate(config.dataDir, "client", urls, settings)
        : undefined;
    const { certFile, keyFile } = generated ?? settings;
    return new ServerTls({ settings, certFile, keyFile }, generated?.isNew ? certFile : undefined);
  }

  /** Loads the files' current contents. Throws a ConfigError if they are unusable. */
  reload(): ServerTls {
    return new ServerTls(this.#source, undefined);
  }

  /**
   * Returns the reason for rejecting a client with this verified certificate, or undefined to admit
   * it.
   */
  rejectionReason(certificate: DetailedPeerCertificate | undefined): string | undefined {
    return rejectionReason(certificate, this.#rules);
  }
}

/** Returns the certificate for --auto-tls or --peer-auto-tls, generating it if necessary. */
export async function ensureAutoCertificate(
  dataDir: string,
  role: "client" | "peer",
  urls: readonly ListenUrl[],
  settings: TlsSettings,
) {
  const { ensureSelfSigned } = await import("./self-signed.ts");
  const hosts = ["localhost", "127.0.0.1", "::1"];
  for (const listen of urls) {
    if (isWildcard(listen)) hosts.push(hostname());
    else if (listen.target.kind === "tcp") hosts.push(listen.target.host);
  }
  return ensureSelfSigned(join(dataDir, "fixtures", role), hosts, settings.selfSignedValidityYears);
}

/** Describes the chain in a listener's options. `prefix` selects the flag names. */
export function listenerChain(
  { settings, certFile: file }: TlsSource,
  prefix: "" | "peer-",
  options: TlsOptions | undefined,
): LoadedPem {
  const pem = options?.cert;
  if (settings.certFile !== "") return { flag: `${prefix}cert-file`, file, pem };
  const remedy = "Delete the file and restart to generate a new one";
  return { flag: `${prefix}auto-tls`, file, pem, remedy };
}

export function readRules(settings: TlsSettings, crlFlag: string): CertificateRules {
  const { crlFile, allowedHostnames, allowedCommonNames } = settings;
  const revoked = crlFile === "" ? undefined : readRevocations(crlFile, crlFlag);
  return { allowedCommonNames, allowedHostnames, revoked };
}

/** Builds the options for a TLS listener. `prefix` selects the flag names in error messages. */
export function readServerOptions(source: TlsSource, prefix: "" | "peer-"): TlsOptions {
  const { settings, certFile, keyFile } = source;
  const wantsCertificate = settings.clientCertAuth || settings.trustedCaFile !== "";
  const options: TlsOptions = {
    ...readPair(certFile, keyFile, prefix),
    ...versionsAndCiphers(settings),
    ...(wantsCertificate
      ? mutualTlsOptions(settings.trustedCaFile, `--${prefix}trusted-ca-file`)
      : {}),
  };
  checkContext(options, certFile);
  return options;
}

/**
 * Returns the options for mutual TLS. Session tickets are disabled, because a resumed session would
 * skip the certificate checks.
 */
function mutualTlsOptions(caFile: string, flag: string): TlsOptions {
  return {
    ...caOptions(caFile, flag),
    requestCert: true,
    rejectUnauthorized: true,
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

/** Returns the `ca` option for a client or a server. Without a file, it uses the system's CAs. */
export function caOptions(caFile: string, flag: string): Pick<TlsOptions, "ca"> {
  const ca = caFile === "" ? readSystemAuthorities() : readAuthorities(caFile, flag);
  return ca === undefined ? {} : { ca };
}

export function versionsAndCiphers(
  settings: TlsSettings,
): Pick<TlsOptions, "minVersion" | "maxVersion" | "ciphers"> {
  const { cipherSuites, minVersion, maxVersion } = settings;
  const ciphers = cipherList(cipherSuites);
  if (ciphers === undefined) {
    throw new ConfigError(`none of the cipher suites ${cipherSuites.join(", ")} can be used`, {
      hint: "OpenSSL has dropped them as insecure. Choose others in --cipher-suites.",
    });
  }
  return {
    minVersion: secureVersion(minVersion),
    ...(maxVersion === "" ? {} : { maxVersion: secureVersion(maxVersion) }),
    ciphers,
  };
}

function secureVersion(version: "" | "TLS1.2" | "TLS1.3"): SecureVersion {
  return version === "TLS1.3" ? "TLSv1.3" : "TLSv1.2";
}

/** Throws a ConfigError if OpenSSL rejects the options, for example because a key is too short. */
export function checkContext(options: SecureContextOptions, file: string): void {
  try {
    checkTlsOptions(options);
  } catch (error) {
    const reason = errorText(error);
    throw new ConfigError(`cannot set up TLS with ${file}: ${reason}`);
  }
}
