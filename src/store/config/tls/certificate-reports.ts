// Lists the certificates whose expiry would break a TLS configuration. It reads the PEM that was
// loaded and not the files, which may hold something else after a failed reload.

import { X509Certificate } from "node:crypto";
import type { SecureContextOptions } from "node:tls";
import { pemBlocks } from "../../../io/net/pem.ts";
import type { CertificateReport } from "../../../wire/certificate-report.ts";

/** A file and its loaded certificates. It is ignored if `file` is empty. */
export interface LoadedPem extends Pick<CertificateReport, "flag" | "file" | "remedy"> {
  readonly pem: SecureContextOptions["cert"];
}

/** Reports every certificate of a chain, which begins with its leaf. */
export function reportChain(chain: LoadedPem): CertificateReport[] {
  return parse(chain).map((one, at) => reportOf(one, at === 0 ? "leaf" : "intermediate", chain));
}

/**
 * Reports the CAs of a bundle that have signed a certificate in `chains`, and the CA that expires
 * last. A bundle often keeps a retired CA beside its successor, so the others are ignored. If a CA
 * was reissued with the same key, only its latest certificate counts.
 */
export function reportAuthorities(
  bundle: LoadedPem,
  chains: readonly LoadedPem[],
): CertificateReport[] {
  const latestFirst = parse(bundle).sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  const issuers = chains
    .flatMap(parse)
    .map((one) => latestFirst.find((ca) => one.checkIssued(ca) && one.verify(ca.publicKey)));
  return latestFirst
    .filter((ca, at) => at === 0 || issuers.includes(ca))
    .map((ca) => reportOf(ca, "ca", bundle));
}

export function reportCertificates(
  chains: readonly LoadedPem[],
  bundle: LoadedPem,
): CertificateReport[] {
  return [...chains.flatMap(reportChain), ...reportAuthorities(bundle, chains)];
}

function parse({ file, pem = [] }: LoadedPem): X509Certificate[] {
  if (file === "") return [];
  const blocks = [pem].flat().flatMap(pemBlocks);
  return blocks.flatMap(({ text }) => (text ? [new X509Certificate(text)] : []));
}

function reportOf(
  { subject = "", validFrom, validTo }: X509Certificate,
  kind: CertificateReport["kind"],
  { flag, file, remedy }: LoadedPem,
): CertificateReport {
  const validity = { notBeforeMs: Date.parse(validFrom), notAfterMs: Date.parse(validTo) };
  return { flag, file, kind, subject: subject.replaceAll("\n", ", "), ...validity, remedy };
}
