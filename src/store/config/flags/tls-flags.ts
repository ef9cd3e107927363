// The flags for TLS with clients and between members. A setting has the same name in both groups.

import { boolean, defineFlag, FlagValueError, list, number, text } from "./flag.ts";

const tlsVersions = ["", "TLS1.2", "TLS1.3"] as const;

export const clientTlsFlags = {
  certFile: text("cert-file", "", "PEM file with the certificate to present to clients."),
  keyFile: text("key-file", "", "PEM file with the private key for --cert-file."),
  autoTls: boolean("auto-tls", false, "Generate a self-signed certificate to present to clients."),
  trustedCaFile: text(
    "trusted-ca-file",
    "",
    "PEM file with the CA certificates that verify clients. If set, clients must present a certificate.",
  ),
  clientCertAuth: boolean(
    "client-cert-auth",
    false,
    "Require clients to present a certificate signed by --trusted-ca-file, and use its common name as their user name.",
  ),
  crlFile: text(
    "client-crl-file",
    "",
    "Certificate revocation list (CRL) for client certificates.",
  ),
  allowedHostnames: list(
    "client-cert-allowed-hostname",
    "",
    "Accept only client certificates that are valid for one of these host names.",
  ),
  allowedCommonNames: list(
    "client-cert-allowed-cn",
    "",
    "Accept only client certificates that have one of these common names. Portal only.",
  ),
  clientCertFile: text(
    "client-cert-file",
    "",
    "PEM file with the certificate that etcd uses to connect to itself. Portal validates the file but does not use it.",
  ),
  clientKeyFile: text(
    "client-key-file",
    "",
    "PEM file with the private key for --client-cert-file.",
  ),

  // The remaining settings apply to peer TLS too.
  selfSignedValidityYears: number(
    "self-signed-cert-validity",
    1,
    "Validity of the certificates that --auto-tls and --peer-auto-tls generate, in years.",
    1,
  ),
  cipherSuites: list(
    "cipher-suites",
    "",
    "IANA names of the TLS 1.2 cipher suites to allow for clients and peers. If empty, a secure default set is used.",
  ),
  minVersion: tlsVersion(
    "tls-min-version",
    "TLS1.2",
    "Minimum TLS version for clients and peers: TLS1.2 or TLS1.3.",
  ),
  maxVersion: tlsVersion(
    "tls-max-version",
    "",
    "Maximum TLS version for clients and peers: TLS1.2 or TLS1.3. If empty, the newest is allowed.",
  ),
};

export const peerTlsFlags = {
  certFile: text(
    "peer-cert-file",
    "",
    "PEM file with the certificate to present to other members.",
  ),
  keyFile: text("peer-key-file", "", "PEM file with the private key for --peer-cert-file."),
  autoTls: boolean(
    "peer-auto-tls",
    false,
    "Generate a self-signed certificate to present to other members.",
  ),
  trustedCaFile: text(
    "peer-trusted-ca-file",
    "",
    "PEM file with the CA certificates that verify other members.",
  ),
  clientCertAuth: boolean(
    "peer-client-cert-auth",
    false,
    "Require other members to present a certificate signed by --peer-trusted-ca-file.",
  ),
  crlFile: text("peer-crl-file", "", "Certificate revocation list (CRL) for peer certificates."),
  allowedHostnames: list(
    "peer-cert-allowed-hostname",
    "",
    "Accept only peer certificates that are valid for one of these host names.",
  ),
  allowedCommonNames: list(
    "peer-cert-allowed-cn",
    "",
    "Accept only peer certificates that have one of these common names.",
  ),
  clientCertFile: text(
    "peer-client-cert-file",
    "",
    "PEM file with the certificate to present when connecting to other members. If empty, --peer-cert-file is used.",
  ),
  clientKeyFile: text(
    "peer-client-key-file",
    "",
    "PEM file with the private key for --peer-client-cert-file.",
  ),
  skipAddressCheck: boolean(
    "peer-skip-client-san-verification",
    false,
    "Do not check a connecting member's address against the subject alternative names in its certificate.",
  ),
};

function tlsVersion<Name extends string>(
  name: Name,
  defaultText: (typeof tlsVersions)[number],
  help: string,
) {
  return defineFlag(name, "choice", defaultText, help, (value) => {
    const found = tlsVersions.find((one) => one === value);
    if (found !== undefined) return found;
    throw new FlagValueError(`unexpected TLS version "${value}" (must be one of: TLS1.2, TLS1.3)`);
  });
}
