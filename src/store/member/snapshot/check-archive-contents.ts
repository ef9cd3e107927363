// Checks that a member can run on the contents of an archive. Checksums only show that the file is
// as its writer left it, and the writer may not have been Portal.

import { latin1Bytes } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import { Lessor } from "../../lease/lessor.ts";
import { checkTables } from "../../mvcc/tables/check-tables.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import type { Tables } from "../../storage/backend.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { AlarmSet } from "../apply/alarm-set.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { Membership } from "../membership/membership.ts";
import { checkStartRevision } from "./revision-limits.ts";

/** Throws a StatusError that describes the first problem. */
export function checkArchiveContents(tables: Tables): void {
  const rows = { stage: () => {} };
  checkPart("keys", () => checkTables(tables));
  checkStartRevision(readMetadata(tables).revision);
  checkPart("leases", () => {
    const readClocks = () => ({ memberId: 0n, nowMs: 0, wallMs: 0, uptimeMs: 0 });
    const backend = { ...tables, scanKeys: tables.scan };
    return new Lessor({ minTtlSeconds: 1 }, { rows, backend, readClocks });
  });
  checkPart("users and roles", () => AuthStore.open({ rows, tables }));
  checkPart("alarms", () => new AlarmSet(tables.get("meta", latin1Bytes(MetaKey.alarms))));
  checkPart("members", () => {
    const stored = tables.get("meta", latin1Bytes(MetaKey.members));
    const { clusterVersion, downgrade } = new Membership(stored);
    for (const version of [clusterVersion, downgrade.targetVersion]) {
      if (typeof version !== "string" || !/^[\w.+-]*$/.test(version))
        throw new Error("a version is malformed");
    }
  });
}

/** Runs one of the member's own loaders, which may throw anything for a row that it did not write. */
function checkPart(part: string, load: () => unknown): void {
  try {
    load();
  } catch (cause) {
    if (cause instanceof DatabaseDamagedError) throw cause;
    // Other errors, such as those of JSON.parse, may quote the row.
    const problem = cause instanceof StatusError ? cause.message : "a row is invalid";
    const message = `the archive's ${part} are damaged although its checksums are right: ${problem}`;
    throw new StatusError(Status.DATA_LOSS, message, { cause });
  }
}
