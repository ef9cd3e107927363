// Matches a certificate against host names, IP addresses and common names, by the rules of Go's
// crypto/x509. The subject is never a fallback for missing host names, and a wildcard matches exactly
// one whole label. The checks of Node and OpenSSL are not used, because they reject names that Go
// accepts, such as "*.internal", and accept names that Go rejects.

import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { canonicalAddress, hostOf } from "../../../base/text/address.ts";
import { isIpAddress } from "../listen-url.ts";
import { type RevokedSerials, revokedSerial } from "./revocation-list.ts";

/** Conditions that a certificate must meet in addition to being signed by a trusted CA. */
export interface CertificateRules {
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  readonly revoked: RevokedSerials | undefined;
}

/** A certificate's subject alternative names. The addresses are in canonical form. */
export interface CertificateNames {
  readonly dnsNames: readonly string[];
  readonly addresses: readonly string[];
}

/** The host names that a wildcard can match. */
const validHostName = /^\w[\w-]*(\.\w[\w-]*)*\.?$/;

/**
 * Returns etcd's message for rejecting a verified certificate, or undefined if the certificate is
 * acceptable or absent.
 */
export function rejectionReason(
  certificate: DetailedPeerCertificate | undefined,
  rules: CertificateRules,
): string | undefined {
  if (certificate?.raw === undefined) return undefined;
  const { allowedCommonNames, allowedHostnames, revoked } = rules;
  if (
    (allowedCommonNames.length > 0 && !hasCommonName(certificate, allowedCommonNames)) ||
    (allowedHostnames.length > 0 && !hasAnyName(certificate, allowedHostnames))
  ) {
    return "client certificate authentication failed";
  }
  const serial = revoked && revokedSerial(certificate, revoked);
  return serial === undefined ? undefined : `transport: certificate serial ${serial} revoked`;
}

export function namesIn(certificate: PeerCertificate): CertificateNames {
  // Node writes a name with special characters as a JSON string, in which commas are escaped.
  const entries = new X509Certificate(certificate.raw).subjectAltName?.split(", ") ?? [];
  const valuesOf = (prefix: string): string[] =>
    entries
      .filter((entry) => entry.startsWith(prefix))
      .map((entry) => entry.slice(prefix.length))
      .map((value) => (value.startsWith('"') ? JSON.parse(value) : value));
  return { dnsNames: valuesOf("DNS:"), addresses: valuesOf("IP Address:").map(canonicalAddress) };
}

/**
 * Returns undefined if the certificate is valid for this host name or IP address, and otherwise Go's
 * description of the mismatch.
 */
export function hostMismatch(names: CertificateNames, host: string): string | undefined {
  const { dnsNames, addresses } = names;
  const address = canonicalAddress(hostOf(host));
  if (isIpAddress(address)) {
    if (addresses.includes(address)) return undefined;
    return addresses.length === 0
      ? `x509: cannot validate certificate for ${address} because it doesn't contain any IP SANs`
      : `x509: certificate is valid for ${addresses.join(", ")}, not ${address}`;
  }
  if (dnsNames.some((name) => matchesHostName(name.toLowerCase(), host.toLowerCase())))
    return undefined;
  return dnsNames.length === 0
    ? `x509: certificate is not valid for any names, but wanted to match ${host}`
    : `x509: certificate is valid for ${dnsNames.join(", ")}, not ${host}`;
}

function matchesHostName(pattern: string, host: string): boolean {
  if (pattern === host) return true;
  if (!validHostName.test(host)) return false;
  const name = host.replace(/\.$/, "");
  return pattern === name || pattern === name.replace(/^[^.]+\./, "*.");
}

function hasAnyName(certificate: PeerCertificate, hosts: readonly string[]): boolean {
  const names = namesIn(certificate);
  return hosts.some((host) => hostMismatch(names, host) === undefined);
}

/** If the subject has several common names, Go uses the last. */
function hasCommonName(certificate: PeerCertificate, names: readonly string[]): boolean {
  return names.includes([certificate.subject?.CN ?? ""].flat().at(-1) as string);
}
