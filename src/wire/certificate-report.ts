// Describes a certificate that is in use, and defines when its expiry is announced. Members send
// these reports to programs of other versions, so fields may be added but not changed.
//
// A certificate is due for renewal in the last tenth of its lifetime, but at most 30 days before it
// expires. The log and `cluster health` also warn on every certificate's last day. Alerts do not,
// because a short-lived certificate that is renewed automatically is always on its last day.

export interface CertificateReport {
  /** The flag that selects the file, without its leading dashes. */
  readonly flag: string;
  readonly file: string;
  readonly kind: "leaf" | "intermediate" | "ca";
  readonly subject: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** An imperative sentence without its period. It is absent if replacing the file suffices. */
  readonly remedy?: string | undefined;
}

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const maxNoticeMs = 30 * dayMs;

export function isRenewalDue(report: CertificateReport, nowMs: number): boolean {
  const { notBeforeMs, notAfterMs } = report;
  return notAfterMs - nowMs <= Math.min(maxNoticeMs, (notAfterMs - notBeforeMs) / 10);
}

/** Returns the certificate's stage. Every stage except `valid` causes a warning. */
export function stageOf(report: CertificateReport, nowMs: number) {
  if (nowMs >= report.notAfterMs) return "expired";
  // A CA's successor may be distributed before its validity begins.
  if (nowMs < report.notBeforeMs && report.kind !== "ca") return "notYetValid";
  const isLastDay = report.notAfterMs - nowMs <= dayMs;
  if (isRenewalDue(report, nowMs)) return isLastDay ? "dueOnLastDay" : "due";
  return isLastDay ? "lastDay" : "valid";
}

/** Returns a warning with the date and the remedy, or undefined if none is needed. */
export function expiryWarning(report: CertificateReport, nowMs: number): string | undefined {
  const stage = stageOf(report, nowMs);
  if (stage === "valid") return undefined;
  const { kind, subject, notBeforeMs, notAfterMs, remedy } = report;
  const name =
    kind === "leaf"
      ? "the certificate"
      : `the ${kind === "ca" ? "CA" : "chain's"} certificate ${JSON.stringify(subject)}`;
  const refused = `so connections will be refused. ${remedy ?? "Renew it"} or correct the system clock`;
  if (stage === "expired") return `${name} expired at ${isoDate(notAfterMs)}, ${refused}`;
  if (stage === "notYetValid")
    return `${name} is not valid before ${isoDate(notBeforeMs)}, ${refused}`;
  return `${name} ${describeExpiry(report, nowMs)}. ${remedy ?? "Renew it and replace the file"}`;
}

/** Returns a phrase such as "expires in 12 days, at 2030-01-13T00:00:00.000Z". */
export function describeExpiry({ notAfterMs }: CertificateReport, nowMs: number): string {
  return `expires in ${roughDuration(notAfterMs - nowMs)}, at ${isoDate(notAfterMs)}`;
}

/** Checks a report that another program has sent. */
export function isCertificateReport(report: Partial<CertificateReport> | null): boolean {
  const isDate = (ms: unknown) => typeof ms === "number" && !Number.isNaN(new Date(ms).getTime());
  return (
    typeof report?.file === "string" && isDate(report.notBeforeMs) && isDate(report.notAfterMs)
  );
}

function roughDuration(ms: number): string {
  if (ms >= 2 * dayMs) return `${Math.floor(ms / dayMs)} days`;
  if (ms >= 2 * hourMs) return `${Math.floor(ms / hourMs)} hours`;
  return ms >= 120_000 ? `${Math.floor(ms / 60_000)} minutes` : "less than 2 minutes";
}

function isoDate(ms: number): string {
  return new Date(ms).toISOString();
}
