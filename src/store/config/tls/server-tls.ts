// Turns the TLS flags into what a TLS listener takes, and checks the files before anyone connects:
// missing, unreadable or mismatched certificates end the start with the file's name.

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
import { ConfigError } from "../config-error.ts";
import { fingerprintOf } from "../file-reloader.ts";
import { isWildcard } from "../listen-url.ts";
import type { ServerConfig } from "../server-config.ts";
import { type CertificateRules, refusal } from "./certificate-names.ts";
import { cipherList } from "./cipher-suites.ts";
import { readAuthorities, readPair, readRevocations, readSystemAuthorities } from "./pem-files.ts";

export type TlsSettings = ServerConfig["tls"];

/** Settings with the certificate's files as they are, given or self-made. */
export interface TlsSource {
  readonly settings: TlsSettings;
  readonly certFile: string;
  readonly keyFile: string;
}

/** What of the settings decides about TLS for clients. */
export type ClientAddresses = Pick<
  ServerConfig,
  "tls" | "dataDir" | "listenClientUrls" | "listenClientHttpUrls"
>;

/** TLS for the addresses of clients, as its files were at one moment. */
export class ServerTls {
  readonly options: TlsOptions;
  readonly files: readonly string[];
  readonly fingerprint: string;
  /** Set when --auto-tls made a certificate just now. */
  readonly madeCertificate: string | undefined;
  readonly #source: TlsSource;
  readonly #rules: CertificateRules;

  private constructor(source: TlsSource, madeCertificate: string | undefined) {
    const { settings, certFile, keyFile } = source;
    const { trustedCaFile, crlFile, clientCertFile, clientKeyFile } = settings;
    const all = [certFile, keyFile, trustedCaFile, crlFile, clientCertFile, clientKeyFile];
    this.files = all.filter((file) => file !== "");
    this.fingerprint = fingerprintOf(this.files);
    this.options = readServerOptions(source, "");
    // Not needed for anything: nobody is called with it. A wrong file is told, as etcd does.
    if (clientCertFile !== "") readPair(clientCertFile, clientKeyFile, "client-");
    this.#rules = readRules(settings, "--client-crl-file");
    this.#source = source;
    this.madeCertificate = madeCertificate;
  }

  /** Undefined when neither certificates nor --auto-tls are set. Throws ConfigError. */
  static async load(config: ClientAddresses): Promise<ServerTls | undefined> {
    const { tls: settings } = config;
    if (settings.certFile === "" && !settings.autoTls) return undefined;
    const made = settings.certFile === "" ? await ensureAutoCertificate(config) : undefined;
    const { certFile, keyFile } = made ?? settings;
    return new ServerTls({ settings, certFile, keyFile }, made?.isNew ? certFile : undefined);
  }

  /** The same from the files as they are now. Throws ConfigError. */
  reload(): ServerTls {
    return new ServerTls(this.#source, undefined);
  }

  /** Why a client with this (verified) certificate may not connect; undefined lets it in. */
  refuses(certificate: DetailedPeerCertificate | undefined): string | undefined {
    return refusal(certificate, this.#rules);
  }
}

async function ensureAutoCertificate(config: ClientAddresses) {
  const { ensureSelfSigned } = await import("./self-signed.ts");
  const hosts = ["localhost", "127.0.0.1", "::1"];
  for (const listen of [...config.listenClientUrls, ...config.listenClientHttpUrls]) {
    if (isWildcard(listen)) hosts.push(hostname());
    else if (listen.target.kind === "tcp") hosts.push(listen.target.host);
  }
  const folder = join(config.dataDir, "fixtures", "client");
  return ensureSelfSigned(folder, hosts, config.tls.selfSignedValidityYears);
}

export function readRules(settings: TlsSettings, crlFlag: string): CertificateRules {
  const { crlFile, allowedHostnames, allowedCommonNames } = settings;
  const revoked = crlFile === "" ? undefined : readRevocations(crlFile, crlFlag);
  return { allowedCommonNames, allowedHostnames, revoked };
}

/** `prefix`: of the flags that name the files. */
export function readServerOptions(source: TlsSource, prefix: "" | "peer-"): TlsOptions {
  const { settings, certFile, keyFile } = source;
  const wantsCertificate = settings.clientCertAuth || settings.trustedCaFile !== "";
  const options: TlsOptions = {
    ...readPair(certFile, keyFile, prefix),
    ...versionsAndCiphers(settings),
    ...(wantsCertificate ? mutual(settings.trustedCaFile, `--${prefix}trusted-ca-file`) : {}),
  };
  checkContext(options, certFile);
  return options;
}

/** Each certificate is looked at anew: a session that is taken up again would skip that. */
function mutual(caFile: string, flag: string): TlsOptions {
  return {
    ...authorities(caFile, flag),
    requestCert: true,
    rejectUnauthorized: true,
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

/** `ca` of both ends. */
export function authorities(caFile: string, flag: string): Pick<TlsOptions, "ca"> {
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
      hint: "They are broken ones, which OpenSSL no longer has. Name others in --cipher-suites.",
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

/** What OpenSSL itself has against the files, as keys that are too short. */
export function checkContext(options: SecureContextOptions, file: string): void {
  try {
    checkTlsOptions(options);
  } catch (error) {
    const reason = errorText(error);
    throw new ConfigError(`TLS can not be set up with ${file}: ${reason}`);
  }
}
