import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { type CertificateReport, isRenewalDue } from "../../../wire/certificate-report.ts";
import { ExpiryLog } from "./expiry-log.ts";

const dayMs = 86_400_000;

function certificate(lifetimeDays: number, daysLeft: number): CertificateReport {
  const validity = { notBeforeMs: (daysLeft - lifetimeDays) * dayMs, notAfterMs: daysLeft * dayMs };
  return { flag: "cert-file", file: "m1.pem", kind: "leaf", subject: "CN=m1", ...validity };
}

function start(inUse: CertificateReport[]) {
  const lines: string[] = [];
  const timers = new ManualClock();
  let wallMs = 0;
  const clock = { now: () => 0, wallNow: () => wallMs, setTimer: timers.setTimer.bind(timers) };
  const logger = { ...silentLogger, warn: (line: string) => void lines.push(line) };
  const log = new ExpiryLog(() => inUse, logger, clock);
  const passHours = (hours: number) => {
    for (let hour = 0; hour < hours; hour++) {
      wallMs += dayMs / 24;
      timers.advance(1000);
    }
  };
  return { lines, log, timers, passHours };
}

test.each([
  [3650, 31, false, false],
  [365, 31, false, false],
  [365, 30, true, true],
  [90, 29, false, false],
  [90, 9, true, true],
  [1, 1, true, false],
  [1, 0.3, true, false],
  [1, 0.05, true, true],
  [365, -1, true, true],
  [365, 366, true, false],
])("of %d days, %d are left: logs %s, alerts %s", (lifetime, left, logs, alerts) => {
  expect(start([certificate(lifetime, left)]).lines.length > 0).toBe(logs);
  expect(isRenewalDue(certificate(lifetime, left), 0)).toBe(alerts);
});

test("warns once a day about a file that serves both ports, until it is renewed", () => {
  const inUse = [certificate(365, 40), { ...certificate(365, 40), flag: "peer-cert-file" }];
  const { lines, log, timers, passHours } = start(inUse);
  passHours(40 * 24);
  expect(lines).toHaveLength(31);
  expect(lines[0]).toMatch(/expires in 30 days, at 1970-02-10T.* Renew it/);
  expect(lines[30]).toMatch(/^the certificate expired at 1970-02-10T/);
  inUse.fill(certificate(365, 400));
  passHours(48);
  expect(lines).toHaveLength(31);
  log.close();
  expect(timers.timers).toBe(0);
});

test("reports a reloaded certificate and an expiry without waiting for the next day", () => {
  const inUse = [certificate(365, 0.4)];
  const { lines, passHours } = start(inUse);
  inUse[0] = certificate(365, 0.5);
  passHours(12);
  expect(lines.join()).toMatch(/in 9 hours.*in 11 hours.*expired at/);
});
