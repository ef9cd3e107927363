// TLS between members: the options for listening and dialing, and the checks on a peer's
// certificate.

import { X509Certificate } from "node:crypto";
import { hostname } from "node:os";
import { join } from "node:path";
import type {
  ConnectionOptions,
  DetailedPeerCertificate,
  PeerCertificate,
  TlsOptions,
} from "node:tls";
import { firstMatch } from "../../../base/async/first-match.ts";
import { verifyServerName } from "../../../io/net/tls-accept.ts";
import { fingerprintOf } from "../file-reloader.ts";
import { isWildcard } from "../listen-url.ts";
import type { ServerConfig } from "../server-config.ts";
import { type CertificateRules, matchesName, rejectionReason } from "./certificate-names.ts";
import { isMistakenForSelfSigned, readPair } from "./pem-files.ts";
import {
  caOptions,
  checkContext,
  readRules,
  readServerOptions,
  versionsAndCiphers,
} from "./server-tls.ts";

/** Forward and reverse DNS lookups. */
export interface NameLookup {
  addressesOf(name: string): Promise<readonly string[]>;
  namesOf(address: string): Promise<readonly string[]>;
}

/**
 * The settings and the certificate files in use, whether configured or generated. The paths are
 * empty if there is no certificate.
 */
interface PeerTlsSource {
  readonly settings: ServerConfig["peerTls"];
  readonly certFile: string;
  readonly keyFile: string;
  readonly isGenerated: boolean;
}

/** The peer TLS configuration at the time its files were loaded. */
export class PeerTls {
  /** Listener options, or undefined if this member has no peer certificate. */
  readonly server: TlsOptions | undefined;
  readonly client: ConnectionOptions;
  readonly files: readonly string[];
  readonly fingerprint: string;
  /** Path of the certificate if --peer-auto-tls generated it during this load. */
  readonly generatedCertificate: string | undefined;
  /**
   * Path of the certificate if it is signed by a CA but other members will mistake it for
   * self-signed.
   */
  readonly unusableCertificate: string | undefined;
  readonly #source: PeerTlsSource;
  readonly #rules: CertificateRules;

  private constructor(source: PeerTlsSource, generatedCertificate: string | undefined) {
    const { settings, certFile, keyFile } = source;
    const { trustedCaFile, crlFile, clientCertFile, clientKeyFile } = settings;
    const all = [certFile, keyFile, trustedCaFile, crlFile, clientCertFile, clientKeyFile];
    this.files = all.filter((file) => file !== "");
    this.fingerprint = fingerprintOf(this.files);
    this.#source = source;
    this.#rules = readRules(settings, "--peer-crl-file");
    this.server = certFile === "" ? undefined : readServerOptions(source, "peer-");
    this.client = readClientOptions(source, this.#rules);
    this.generatedCertificate = generatedCertificate;
    const { cert } = this.client;
    const isUnusable = Buffer.isBuffer(cert) && isMistakenForSelfSigned(cert);
    this.unusableCertificate = isUnusable ? clientCertFile || certFile : undefined;
  }

  /**
   * Loads the files, generating a certificate first if --peer-auto-tls needs one. Throws a
   * ConfigError if they are unusable.
   */
  static async load(config: ServerConfig): Promise<PeerTls> {
    const { peerTls: settings } = config;
    const isGenerated = settings.certFile === "" && settings.autoTls;
    const made = isGenerated ? await ensurePeerCertificate(config) : undefined;
    const { certFile, keyFile } = made ?? settings;
    const isNew = made?.isNew ? certFile : undefined;
    return new PeerTls({ settings, certFile, keyFile, isGenerated }, isNew);
  }

  /** Loads the files' current contents. Throws a ConfigError if they are unusable. */
  reload(): PeerTls {
    return new PeerTls(this.#source, undefined);
  }

  /**
   * Returns the reason for rejecting a peer with this verified certificate, or undefined to admit
   * it. The certificate must satisfy the allow lists, and one of its names must match `address`.
   */
  async rejectionReason(
    certificate: DetailedPeerCertificate | undefined,
    address: string,
    lookup: NameLookup,
  ): Promise<string | undefined> {
    const refused = rejectionReason(certificate, this.#rules);
    if (refused !== undefined) return refused;
    if (certificate?.raw === undefined || this.#source.settings.skipAddressCheck) return undefined;
    const parsed = new X509Certificate(certificate.raw);
    if (await matchesAddress(parsed, address, lookup)) return undefined;
    const names = parsed.subjectAltName ?? "";
    if (names.includes("DNS:")) return `tls: "${address}" does not match any of DNSNames`;
    const valid = [...names.matchAll(/IP Address:([^,\s]+)/g)].map((match) => match[1]);
    return `x509: certificate is valid for ${valid.join(", ")}, not ${address}`;
  }
}

/**
 * Returns whether one of the certificate's names matches `address`. A certificate without names
 * matches any address.
 */
async function matchesAddress(
  certificate: X509Certificate,
  address: string,
  lookup: NameLookup,
): Promise<boolean> {
  const names = certificate.subjectAltName ?? "";
  // A Unix socket has no address, and its peer is necessarily on this machine.
  if (address === "" || certificate.checkIP(address) !== undefined) return true;
  const dnsNames = [...names.matchAll(/DNS:([^,\s]+)/g)].map((match) => match[1] as string);
  if (dnsNames.length === 0) return !names.includes("IP Address:");
  const isNamed = (name: string) => matchesName(certificate, name.replace(/\.$/, ""));
  const checks = [
    async () => (await lookup.namesOf(address)).some(isNamed),
    ...dnsNames
      .filter((name) => !name.startsWith("*."))
      .map((name) => async () => (await lookup.addressesOf(name)).includes(address)),
  ];
  // Members often share a certificate that lists all their names. A dead member's name must not
  // delay the others.
  return (await firstMatch(checks, (check) => check())) !== undefined;
}

function readClientOptions(source: PeerTlsSource, rules: CertificateRules): ConnectionOptions {
  const { settings, certFile, keyFile, isGenerated } = source;
  const { clientCertFile, clientKeyFile } = settings;
  const options: ConnectionOptions = {
    ...versionsAndCiphers(settings),
    ...(certFile === "" && settings.trustedCaFile === ""
      ? {}
      : caOptions(settings.trustedCaFile, "--peer-trusted-ca-file")),
    // Like etcd, apply the allow lists and the revocation list to outgoing connections too.
    checkServerIdentity: (host, certificate) => checkServer(host, certificate, rules),
  };
  if (clientCertFile !== "") {
    Object.assign(options, readPair(clientCertFile, clientKeyFile, "peer-client-"));
  } else if (certFile !== "") {
    Object.assign(options, readPair(certFile, keyFile, "peer-"));
  }
  // Members cannot verify each other's self-signed certificates, so TLS provides only encryption.
  if (isGenerated) options.rejectUnauthorized = false;
  const file = clientCertFile || certFile || settings.trustedCaFile;
  // Skip the check if there are no files, because creating a context would load Node's root CAs at
  // every start.
  if (file !== "") checkContext(options, file);
  return options;
}

function checkServer(
  host: string,
  certificate: PeerCertificate,
  rules: CertificateRules,
): Error | undefined {
  const mismatch = verifyServerName(host, certificate);
  if (mismatch !== undefined) return mismatch;
  const refused = rejectionReason(certificate as DetailedPeerCertificate, rules);
  return refused === undefined ? undefined : new Error(refused);
}

async function ensurePeerCertificate(config: ServerConfig) {
  const { ensureSelfSigned } = await import("./self-signed.ts");
  const hosts = ["localhost", "127.0.0.1", "::1"];
  for (const listen of config.listenPeerUrls) {
    if (isWildcard(listen)) hosts.push(hostname());
    else if (listen.target.kind === "tcp") hosts.push(listen.target.host);
  }
  const folder = join(config.dataDir, "fixtures", "peer");
  return ensureSelfSigned(folder, hosts, config.peerTls.selfSignedValidityYears);
}
