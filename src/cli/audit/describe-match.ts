// Formats an audit record as one line. Only a change that took place is described as "wrote" or
// "deleted". Text that a client has chosen is quoted, so that it cannot pass for another field.

import { escapeLine } from "../../base/text/escape-controls.ts";
import {
  type AuditMatch,
  type AuditQuery,
  hasSucceeded,
  isRange,
} from "../../operations/audit/audit-search.ts";
import { displayText, utf8ByteString } from "../../operations/key-files/byte-string.ts";
import type { AuditCaller, AuditKey } from "../../wire/audit-record.ts";

const maxShownKeys = 10;
const pastTense = { put: "wrote", delete: "deleted", read: "read", watch: "watched" };
const failures = {
  ok: "",
  refused: "REFUSED",
  failed: "FAILED",
  unknown: "RESULT UNKNOWN",
  repeated: "REPEATED AFTER A LOST REPLY",
};

export function describeMatch(match: AuditMatch, query: AuditQuery): string {
  const { record, keys } = match;
  const { result = "ok", lease, request, caller, revision, error, omittedKeys } = record;
  const effects = keys.slice(0, maxShownKeys).map((key) => describeKey(key, hasSucceeded(record)));
  if (keys.length > maxShownKeys) effects.push(`and ${keys.length - maxShownKeys} more`);
  const fields = [
    record.time,
    record.member,
    lease ? `${record.operation} ${lease}` : record.operation,
    failures[result] ?? result,
    record.omittedRecords &&
      `${record.omittedRecords} refused or failed calls without a record since ${record.since}`,
    effects.join(", "),
    describeInference(match, query),
    omittedKeys && query.key === undefined && `(the record omits ${omittedKeys} of its keys)`,
    request && JSON.stringify(request),
    caller && `by ${describeCaller(caller)}`,
    revision && `revision ${revision}`,
    error && `error ${quote(String(error))}`,
  ];
  return escapeLine(fields.filter(Boolean).join("  "));
}

function describeKey(entry: AuditKey, isApplied: boolean): string {
  const { action, deleted, lease } = entry;
  let target = quote(entry.key, entry.keyBase64);
  if (isRange(entry))
    target = `[${target}, ${entry.end === "\0" ? "end" : quote(entry.end, entry.endBase64)})`;
  if (entry.truncated) target += " (truncated)";
  if (!isApplied) return `tried to ${action} ${target}`;
  if (deleted === 0) return `found nothing to delete at ${target}`;
  if (deleted && isRange(entry))
    target = `${deleted} ${deleted === 1 ? "key" : "keys"} in ${target}`;
  return `${pastTense[action] ?? action} ${target}${lease ? ` with lease ${lease}` : ""}`;
}

function describeInference({ inferred }: AuditMatch, { key, prefix }: AuditQuery): string {
  if (inferred === undefined) return "";
  const target = key === undefined ? `keys under ${quoteBytes(prefix)}` : quoteBytes(key);
  return {
    "deleted-with-lease": `deleted ${target} (its last put named this lease)`,
    "maybe-deleted-with-lease": `may have removed ${target} (an earlier put named this lease)`,
    "already-deleted": `(${target} was already gone, according to these files)`,
  }[inferred];
}

function describeCaller(caller: AuditCaller): string {
  const { name, address, library, protocol, onBehalfOf, onBehalfOfAddress } = caller;
  const own = `${name ? quote(name) : "anonymous"} at ${word(address)} (${word(library || protocol)})`;
  if (!onBehalfOf) return own;
  return `${own} for ${quote(onBehalfOf)}${onBehalfOfAddress ? ` at ${word(onBehalfOfAddress)}` : ""}`;
}

function word(text = ""): string {
  return /^[\w.:/[\]-]+$/.test(text) ? text : quote(text);
}

function quote(text = "", base64?: string): string {
  return quoteBytes(
    base64 === undefined ? utf8ByteString(text) : Buffer.from(base64, "base64").toString("latin1"),
  );
}

/** The text between the quotes is a valid argument for --key. */
function quoteBytes(bytes = ""): string {
  return `"${displayText(bytes).replaceAll('"', "\\x22")}"`;
}
