// Tracks which members and periods the records cover, and warns where records are missing.
//
// A member's file of refusals can reach further back than its log of changes, and its last record can
// have the time of the AuditStop. A record that could come from that file therefore neither extends a
// period into the past nor counts as the last one before a crash.

import { OperationError } from "../../base/operation-error.ts";
import type { AuditRecord } from "../../wire/audit-record.ts";
import type { Warn } from "./read-records.ts";

const maxMembers = 10_000;

export class Coverage {
  readonly #members = new Map<string, { from: string; to: string; last: AuditRecord }>();
  readonly #warn: Warn;

  constructor(warn: Warn) {
    this.#warn = warn;
  }

  /** Describes each member's period. */
  get periods(): string[] {
    return [...this.#members].map(([name, { from, to }]) => `${name} from ${from} to ${to}`);
  }

  add(record: AuditRecord): void {
    const { member, time, operation } = record;
    if (operation === "AuditGap")
      this.#warn(
        `${member} lost ${record.lostRecords} of its records between ${record.since} and ${time}`,
      );
    const known = this.#members.get(member);
    if (!known) {
      if (this.#members.size === maxMembers)
        throw new OperationError(`the files name over ${maxMembers} members`, "pass fewer files");
      this.#members.set(member, { from: time, to: time, last: record });
      return;
    }
    if (mayBeDiverted(record)) {
      if (time > known.to) known.to = time;
      return;
    }
    if (mayBeDiverted(known.last)) known.from = time;
    else if (operation === "AuditStart" && known.last.operation !== "AuditStop") {
      this.#warn(
        `${member} crashed or could not write its last lines, so records may be missing between ${known.to} and ${time}`,
      );
    }
    if (time > known.to) known.to = time;
    else if (time < known.from) known.from = time;
    known.last = record;
  }
}

function mayBeDiverted({ result }: AuditRecord): boolean {
  return result === "refused" || result === "failed" || result === "unknown";
}
