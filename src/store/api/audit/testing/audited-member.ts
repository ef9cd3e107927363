// A member with an audit log, for tests.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { AuditRecord } from "../../../../wire/audit-record.ts";
import { AuthFixture, type Flags } from "../../../server/testing/auth-fixture.ts";

/** Starts a member that is closed when the test ends. */
export async function auditedMember(flags: Flags = {}) {
  const folder = await mkdtemp(join(tmpdir(), "portal-audit-"));
  const path = flags["audit-log"] ?? join(folder, "audit.log");
  let closing: Promise<void> | undefined;
  onTestFinished(() => rm(folder, { recursive: true }));
  const fixture = await AuthFixture.start({ "audit-log": path, ...flags });
  const close = () => (closing ??= fixture.close());
  onTestFinished(close);
  const text = () => readFile(path, "utf8");
  const records = async (operation?: RegExp): Promise<AuditRecord[]> => {
    const lines = (await text()).split("\n").slice(0, -1);
    const all = lines.map((line) => JSON.parse(line) as AuditRecord);
    return all.filter((one) => (operation ?? /^(?!Audit)/).test(one.operation));
  };
  /** Closes the member, so that the records are complete. */
  const finalRecords = (operation?: RegExp) => close().then(() => records(operation));
  return { fixture, path, text, records, finalRecords, close };
}
