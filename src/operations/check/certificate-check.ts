// Derives the health check of certificates, without any I/O. The check never fails, because open
// connections outlast a certificate. The other checks fail once an expiry stops the cluster.

import { escapeLine } from "../../base/text/escape-controls.ts";
import {
  type CertificateReport,
  describeExpiry,
  expiryWarning,
  stageOf,
} from "../../wire/certificate-report.ts";
import type { HealthCheck } from "./health-checks.ts";

/** A member, or the program that runs the check. */
export interface CertificateHolder {
  readonly name: string;
  readonly certificates: readonly CertificateReport[];
  /** The part of the holder's certificates that could be seen. */
  readonly seen: "all" | "clientPort" | "none";
}

/** Returns a check only if a certificate was seen. */
export function checkCertificates(
  holders: readonly CertificateHolder[],
  nowMs: number,
): HealthCheck[] {
  const all = holders
    .flatMap(({ name, certificates }) => certificates.map((one) => ({ ...one, name })))
    .sort((a, b) => a.notAfterMs - b.notAfterMs);
  const [first] = all;
  if (first === undefined) return [];
  const warned = all.filter((one) => stageOf(one, nowMs) !== "valid");
  const expired = warned.filter((one) => stageOf(one, nowMs) === "expired");
  const unseen = holders.filter(({ seen }) => seen === "none");
  const partlySeen = holders.filter(({ seen }) => seen === "clientPort");
  const checked = holders.filter(({ certificates }) => certificates.length > 0);
  const summary = [
    ...(warned.length === 0 ? [`the first ${describeExpiry(first, nowMs)}`] : []),
    ...listed("expired for", expired),
    ...listed(
      "renewal needed for",
      warned.filter((one) => !expired.includes(one)),
    ),
    ...listed("unknown for", unseen),
  ];
  const details = [
    ...new Set(warned.map((one) => `${one.name}: ${one.file}: ${expiryWarning(one, nowMs)}`)),
    ...listed("checked for", checked).map((line) => `${line}; other clients were not checked`),
    ...listed("only the client port was checked for", partlySeen),
  ];
  return [
    {
      name: "certs",
      verdict: warned.length + unseen.length > 0 ? "warning" : "ok",
      text: escapeLine(summary.join("; ")),
      details: details.map((line) => escapeLine(line)),
      certificates: all.map(({ name, flag, file, kind, subject, notAfterMs }) => {
        const expires = new Date(notAfterMs).toISOString();
        return { holder: name, flag, file, kind, subject, expires };
      }),
    },
  ];
}

function listed(phrase: string, holders: readonly { readonly name: string }[]): string[] {
  const names = [...new Set(holders.map(({ name }) => name))].sort();
  return names.length > 0 ? [`${phrase} ${names.join(", ")}`] : [];
}
