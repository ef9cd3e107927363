// Matches a certificate against host names, IP addresses and common names, by the rules of Go and
// etcd. The subject is never a fallback for missing host names, and a wildcard matches exactly one
// whole label.

import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { hostOf } from "../../../base/text/address.ts";
import { isIpAddress } from "../listen-url.ts";
import { type RevokedSerials, revokedSerial } from "./revocation-list.ts";

/** Conditions that a certificate must meet in addition to being signed by a trusted CA. */
export interface CertificateRules {
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  readonly revoked: RevokedSerials | undefined;
}

const goHostCheckOptions = { subject: "never", wildcards: true, partialWildcards: false } as const;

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

/** Returns whether the certificate is valid for one of these host names or IP addresses. */
export function hasAnyName(certificate: PeerCertificate, names: readonly string[]): boolean {
  const parsed = new X509Certificate(certificate.raw);
  return names.some((name) => matchesName(parsed, name));
}

export function matchesName(certificate: X509Certificate, name: string): boolean {
  const address = hostOf(name);
  if (isIpAddress(address)) return certificate.checkIP(address) !== undefined;
  return certificate.checkHost(name, goHostCheckOptions) !== undefined;
}

function hasCommonName(certificate: PeerCertificate, names: readonly string[]): boolean {
  const { CN } = certificate.subject;
  const own: readonly unknown[] = Array.isArray(CN) ? CN : [CN];
  return names.some((name) => own.includes(name));
}
