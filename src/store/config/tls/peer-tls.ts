// TLS between members: the options for listening and dialing, and the checks on a peer's
// certificate.

import type {
  ConnectionOptions,
  DetailedPeerCertificate,
  PeerCertificate,
  TlsOptions,
} from "node:tls";
import { firstMatch } from "../../../base/async/concurrently.ts";
import { errorText } from "../../../base/error-text.ts";
import { canonicalAddress } from "../../../base/text/address.ts";
import type { CertificateReport } from "../../../wire/certificate-report.ts";
import { fingerprintOf } from "../file-reloader.ts";
import type { ServerConfig } from "../server-config.ts";
import {
  type CertificateNames,
  type CertificateRules,
  hostMismatch,
  namesIn,
  rejectionReason,
} from "./certificate-names.ts";
import { reportCertificates } from "./certificate-reports.ts";
import { isMistakenForSelfSigned, readPair } from "./pem-files.ts";
import {
  caOptions,
  checkContext,
  ensureAutoCertificate,
  listenerChain,
  readRules,
  readServerOptions,
  type TlsSource,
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
interface PeerTlsSource extends TlsSource {
  readonly settings: ServerConfig["peerTls"];
  readonly isGenerated: boolean;
}

/** The peer TLS configuration at the time its files were loaded. */
export class PeerTls {
  /** Listener options, or undefined if this member has no peer certificate. */
  readonly server: TlsOptions | undefined;
  readonly client: ConnectionOptions;
  readonly files: readonly string[];
  readonly fingerprint: string;
  readonly certificates: readonly CertificateReport[];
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
    const { cert, ca } = this.client;
    this.certificates = reportCertificates(
      [
        listenerChain(source, "peer-", this.server),
        { flag: "peer-client-cert-file", file: clientCertFile, pem: cert },
      ],
      { flag: "peer-trusted-ca-file", file: trustedCaFile, pem: ca },
    );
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
    const made = isGenerated
      ? await ensureAutoCertificate(config.dataDir, "peer", config.listenPeerUrls, settings)
      : undefined;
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
    // A Unix socket has no address, and its peer is necessarily on this machine.
    if (address === "") return undefined;
    return addressMismatch(namesIn(certificate), canonicalAddress(address), lookup);
  }

  /** Returns true if a reverse look-up can admit the peer. That of a new pod fails at first. */
  isAllowedWildcard(certificate: DetailedPeerCertificate | undefined): boolean {
    if (certificate?.raw === undefined || rejectionReason(certificate, this.#rules)) return false;
    return namesIn(certificate).dnsNames.some((name) => name.startsWith("*."));
  }
}

/**
 * Returns etcd's message if a peer with these names may not connect from `address`. A peer is
 * admitted if one of these conditions holds:
 *
 * - Its certificate has no names, or lists the address.
 * - A reverse look-up of the address gives one of the names. Here a wildcard stands for any number
 *   of labels, although it stands for one when the same certificate is a server's.
 * - One of the names resolves to the address.
 */
async function addressMismatch(
  names: CertificateNames,
  address: string,
  lookup: NameLookup,
): Promise<string | undefined> {
  const { dnsNames, addresses } = names;
  if (addresses.includes(address)) return undefined;
  if (dnsNames.length === 0)
    return addresses.length === 0 ? undefined : hostMismatch(names, address);
  const patterns = dnsNames.map((name) => name.toLowerCase());
  const isListed = (found: string) => {
    const name = found.toLowerCase().replace(/\.$/, "");
    return patterns.some((one) =>
      one.startsWith("*.") ? name.endsWith(one.slice(1)) : name === one,
    );
  };
  const resolvesToAddress = async (name: string) =>
    (await lookup.addressesOf(name)).some((one) => canonicalAddress(one) === address);
  const checks = [
    async () => (await lookup.namesOf(address)).some(isListed),
    ...dnsNames
      .filter((name) => !name.startsWith("*."))
      .map((name) => () => resolvesToAddress(name)),
  ];
  let failure = "";
  const noteFailure = (error: unknown) => {
    failure = ` (${errorText(error)})`;
    return false;
  };
  // Members often share a certificate that lists all their names. A dead member's name must not
  // delay the others.
  if (await firstMatch(checks, (check) => check().catch(noteFailure))) return undefined;
  const quoted = dnsNames.map((name) => JSON.stringify(name)).join(" ");
  return `tls: "${address}" does not match any of DNSNames [${quoted}]${failure}`;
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
  const refused =
    hostMismatch(namesIn(certificate), host) ??
    rejectionReason(certificate as DetailedPeerCertificate, rules);
  return refused === undefined ? undefined : new Error(refused);
}
