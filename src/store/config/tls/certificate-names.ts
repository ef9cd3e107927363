// Whose certificate it is: host names, addresses and common names, compared as etcd (Go) does. Names in the subject
// do not stand in for missing host names, and a wildcard stands for one whole label.

import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { hostOf } from "../../../base/text/address.ts";
import { isIpAddress } from "../listen-url.ts";
import { type RevokedSerials, revokedSerial } from "./revocation-list.ts";

/** Which certificates may come in, besides being signed by the right CA. */
export interface CertificateRules {
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  readonly revoked: RevokedSerials | undefined;
}

const asInGo = { subject: "never", wildcards: true, partialWildcards: false } as const;

/** Why this (verified) certificate is refused, in etcd's words; undefined lets it in. Without one there is nothing to check. */
export function refusal(
  certificate: DetailedPeerCertificate | undefined,
  rules: CertificateRules,
): string | undefined {
  if (certificate?.raw === undefined) return undefined;
  const { allowedCommonNames, allowedHostnames, revoked } = rules;
  if (
    (allowedCommonNames.length > 0 && !hasCommonName(certificate, allowedCommonNames)) ||
    (allowedHostnames.length > 0 && !carriesName(certificate, allowedHostnames))
  ) {
    return "client certificate authentication failed";
  }
  const serial = revoked && revokedSerial(certificate, revoked);
  return serial === undefined ? undefined : `transport: certificate serial ${serial} revoked`;
}

/** Whether a certificate carries one of these host names or addresses. */
export function carriesName(certificate: PeerCertificate, names: readonly string[]): boolean {
  const parsed = new X509Certificate(certificate.raw);
  return names.some((name) => matchesName(parsed, name));
}

export function matchesName(certificate: X509Certificate, name: string): boolean {
  const address = hostOf(name);
  if (isIpAddress(address)) return certificate.checkIP(address) !== undefined;
  return certificate.checkHost(name, asInGo) !== undefined;
}

function hasCommonName(certificate: PeerCertificate, names: readonly string[]): boolean {
  const { CN } = certificate.subject;
  const own: readonly unknown[] = Array.isArray(CN) ? CN : [CN];
  return names.some((name) => own.includes(name));
}
