// Joins the lines into which a member has divided a record with many keys. The parts of a record follow
// each other in one file, unless a log collector has cut the file or mixed several members' lines.

import type { AuditRecord } from "../../wire/audit-record.ts";

/** Further parts begin another record, which bounds the memory for any input. */
const maxJoinedParts = 1024;

export class PartJoiner {
  /** The number of records, or pieces of one, that were passed on without all their parts. */
  incompleteRecords = 0;
  #parts: AuditRecord[] = [];

  /** Appends to `records` those that `line` completes. */
  push(line: AuditRecord, records: AuditRecord[]): void {
    const last = this.#parts.at(-1);
    if (last && (!follows(line, last) || this.#parts.length === maxJoinedParts))
      this.flush(records);
    if (line.part === undefined) {
      records.push(line);
      return;
    }
    this.#parts.push(line);
    if (!line.continues) this.flush(records);
  }

  /** Appends the parts that have arrived as one record. */
  flush(records: AuditRecord[]): void {
    const parts = this.#parts.splice(0);
    const last = parts.at(-1);
    if (last === undefined) return;
    const { part, continues, ...fields } = last;
    if (continues || part !== parts.length) this.incompleteRecords++;
    records.push({ ...fields, keys: parts.flatMap(({ keys = [] }) => keys) });
  }
}

function follows(line: AuditRecord, last: AuditRecord): boolean {
  return (
    line.part === (last.part ?? 0) + 1 &&
    line.member === last.member &&
    line.time === last.time &&
    line.revision === last.revision
  );
}
