// Selects the audit records that concern a key, a prefix or a caller.
//
// The record of a lease's end lists only as many keys as fit. The search therefore follows the puts of
// the wanted keys, including those that the other filters hide, to learn their leases.

import { hostOf } from "../../base/text/address.ts";
import type { AuditCaller, AuditKey, AuditRecord } from "../../wire/audit-record.ts";

export interface AuditQuery {
  /** At most one of `key` and `prefix` may be set. Both are latin1 strings of bytes. */
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly caller?: string | undefined;
  /** A time in the format of the records. */
  readonly since?: string | undefined;
}

export interface AuditMatch {
  readonly record: AuditRecord;
  /** The record's keys and ranges that the query selects. */
  readonly keys: readonly AuditKey[];
  /**
   * The conclusion that earlier records allow.
   *
   * - "deleted-with-lease": the record omits the key, whose last put named this lease.
   * - "maybe-deleted-with-lease": the record omits keys, and a wanted key once had this lease.
   * - "already-deleted": a deleted range covers the key, whose last change was a deletion.
   */
  readonly inferred?:
    | "deleted-with-lease"
    | "maybe-deleted-with-lease"
    | "already-deleted"
    | undefined;
}

/** Further leases are not followed, and count as `undecidedRecords` if they omit keys. */
const maxLeases = 200_000;
/** Keys are compared as latin1 strings, so this sorts after every byte. */
const afterAllBytes = "\u0100";
const truncatedBytes = 4096;

export class AuditSearch {
  readonly #query: AuditQuery;
  readonly #range: { readonly from: string; readonly to: string } | undefined;
  /** The leases that the wanted keys may have. */
  readonly #leases = new Set<string>();
  /** The last change of `query.key`, unless it is in doubt. */
  #lastChange: AuditKey | undefined;
  #undecidedRecords = 0;

  constructor(query: AuditQuery) {
    this.#query = query;
    const from = query.key ?? query.prefix;
    if (from === undefined) return;
    this.#range = { from, to: from + (query.key === undefined ? afterAllBytes : "\0") };
  }

  /** The number of records that did not match, but whose omitted keys might have. */
  get undecidedRecords(): number {
    return this.#undecidedRecords;
  }

  /** Must be called for every record, in order. */
  match(record: AuditRecord): AuditMatch | undefined {
    const keys = record.keys?.filter((key) => this.#selects(key)) ?? [];
    if (!this.#range) return this.#passesFilters(record) ? { record, keys } : undefined;
    const inferred = this.#infer(record, keys);
    this.#follow(record, inferred === "deleted-with-lease" ? [{ action: "delete" }] : keys);
    if (!this.#passesFilters(record)) return undefined;
    if (keys.length > 0 || inferred) return { record, keys, inferred };
    const isRuledOut = endsLease(record) && this.#lastChange !== undefined;
    if ((record.omittedKeys && !isRuledOut) || record.omittedRecords) this.#undecidedRecords++;
    return undefined;
  }

  #passesFilters(record: AuditRecord): boolean {
    const { since = "", caller } = this.#query;
    if (record.time < since) return false;
    if (record.operation === "Authenticate" && record.request?.name === caller) return true;
    return caller === undefined || (record.caller !== undefined && isCaller(record.caller, caller));
  }

  #selects(entry: AuditKey): boolean {
    if (!this.#range) return true;
    const from = bytesOf(entry.key, entry.keyBase64);
    if (from >= this.#range.to) return false;
    const end = bytesOf(entry.end, entry.endBase64);
    if (end === "\0") return true;
    // Any bytes may have followed the cut.
    const last = end || from;
    if (entry.truncated && last.length >= truncatedBytes)
      return last + afterAllBytes > this.#range.from;
    return end === "" ? from >= this.#range.from : end > from && end > this.#range.from;
  }

  #infer(record: AuditRecord, keys: readonly AuditKey[]): AuditMatch["inferred"] {
    const last = this.#lastChange;
    if (keys.length > 0) {
      const isRepeated = last?.action === "delete" && keys.every((it) => isRange(it) && it.deleted);
      return isRepeated ? "already-deleted" : undefined;
    }
    if (!endsLease(record) || !this.#leases.has(record.lease ?? "")) return undefined;
    // A revocation that has timed out lists no keys.
    if (record.result === "unknown") return "maybe-deleted-with-lease";
    if (!record.omittedKeys || !hasSucceeded(record)) return undefined;
    return last?.lease === record.lease ? "deleted-with-lease" : "maybe-deleted-with-lease";
  }

  #follow(record: AuditRecord, keys: readonly AuditKey[]): void {
    const isApplied = hasSucceeded(record);
    // The member that applied a repeated write may have crashed before it wrote its record.
    if (!isApplied && record.result !== "unknown" && record.result !== "repeated") return;
    for (const entry of keys) {
      if (entry.action !== "put" && entry.action !== "delete") continue;
      if (this.#query.key !== undefined) {
        this.#lastChange = isApplied && !entry.truncated ? entry : undefined;
        // A put that names no lease may have kept the previous one, with `ignore_lease`.
        if (this.#lastChange && (entry.lease || entry.action === "delete")) this.#leases.clear();
      }
      if (entry.lease && this.#leases.size < maxLeases) this.#leases.add(entry.lease);
    }
    if (isApplied && endsLease(record)) this.#leases.delete(record.lease ?? "");
  }
}

export function hasSucceeded({ result = "ok" }: AuditRecord): boolean {
  return result === "ok";
}

export function isRange({ end, endBase64 }: AuditKey): boolean {
  return Boolean(end || endBase64);
}

function endsLease({ operation }: AuditRecord): boolean {
  return operation === "LeaseRevoke" || operation === "LeaseExpire";
}

function isCaller(caller: AuditCaller, wanted: string): boolean {
  const isAddress = (address = "") =>
    address === wanted || (address.includes(wanted) && hostOf(address) === wanted);
  return (
    caller.name === wanted ||
    caller.library === wanted ||
    ` ${caller.onBehalfOf ?? ""} `.includes(` ${wanted} `) ||
    isAddress(caller.address) ||
    isAddress(caller.onBehalfOfAddress)
  );
}

/** Returns a latin1 string, which sorts in the order of the store's keys. */
function bytesOf(text = "", base64?: string): string {
  if (base64 !== undefined) return Buffer.from(base64, "base64").toString("latin1");
  return /[^ -~]/.test(text) ? Buffer.from(text).toString("latin1") : text;
}
