// Validates the JSON blocks of an incremental backup. Each function returns undefined if the value
// is not what increment-format.ts describes.

import type { BackupLease, IncrementEnd, IncrementHeader } from "./increment-format.ts";

type Fields = Readonly<Record<string, unknown>>;

export function toHeader(value: unknown): IncrementHeader | undefined {
  const { clusterId, since, previous } = fieldsOf(value);
  if (!matches(clusterId, /^[0-9a-f]{1,16}$/) || !isCount(since)) return undefined;
  if (previous === undefined) return { format: 1, clusterId, since };
  const { kind, file, sha256, time } = fieldsOf(previous);
  if (kind !== "full" && kind !== "increment") return undefined;
  if (!matches(file, /^[^/]+$/) || !matches(sha256, /^\w{1,64}$/) || !isTime(time))
    return undefined;
  // The name only appears in messages, where control characters could rewrite the terminal.
  const shown = file.replace(/\p{Cc}/gu, "?");
  return { format: 1, clusterId, since, previous: { kind, file: shown, sha256, time } };
}

export function toLeases(value: unknown): BackupLease[] | undefined {
  const isLease = ({ id, ttlSeconds }: Fields) =>
    matches(id, /^-?[0-9a-f]{1,16}$/) && isCount(ttlSeconds);
  return Array.isArray(value) && value.map(fieldsOf).every(isLease) ? value : undefined;
}

export function toEnd(value: unknown): IncrementEnd | undefined {
  const { revision, changes, authRevision, time, term, isConfirmed } = fieldsOf(value);
  const isValid = isCount(revision) && isCount(changes) && isCount(authRevision) && isTime(time);
  const audit = {
    ...(isCount(term) && { term }),
    ...(typeof isConfirmed === "boolean" && { isConfirmed }),
  };
  return isValid ? { revision, changes, authRevision, time, ...audit } : undefined;
}

export function fieldsOf(value: unknown): Fields {
  return typeof value === "object" && value !== null ? (value as Fields) : {};
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isTime(value: unknown): value is string {
  return matches(value, /^[\dTZ:.+-]{1,40}$/) && !Number.isNaN(Date.parse(value));
}

function matches(value: unknown, pattern: RegExp): value is string {
  return typeof value === "string" && pattern.test(value);
}
