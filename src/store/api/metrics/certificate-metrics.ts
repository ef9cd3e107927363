// Publishes the expiry of a member's certificates. Each metric has one series per TLS flag, however
// many certificates the flag's file holds and however often they are renewed.

import type { MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import { realDateNow } from "../../../io/time/real-date.ts";
import { type CertificateReport, isRenewalDue } from "../../../wire/certificate-report.ts";

export function registerCertificateMetrics(
  registry: MetricRegistry,
  inUse: () => readonly CertificateReport[],
): void {
  const byFlag = (read: (reports: CertificateReport[]) => number) => () => {
    const all = inUse();
    const files = new Map(all.map(({ flag, file }) => [flag, file]));
    return [...files].map(
      ([flag, file]): Sample => [{ file, flag }, read(all.filter((one) => one.flag === flag))],
    );
  };
  registry.labelled(
    "gauge",
    "portal_certificate_expiry_timestamp_seconds",
    "Unix time of the first expiry among the certificates in use from the file.",
    byFlag((reports) => Math.min(...reports.map(({ notAfterMs }) => notAfterMs)) / 1000),
  );
  registry.labelled(
    "gauge",
    "portal_certificate_renewal_due",
    "Whether a certificate in use from the file is due for renewal or has expired.",
    byFlag((reports) => Number(reports.some((one) => isRenewalDue(one, realDateNow())))),
  );
}
