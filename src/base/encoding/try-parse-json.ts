// Parses JSON from files, keys and peers, where a missing or malformed text is an expected case.

/** Returns undefined if the text is missing or malformed. */
export function tryParseJson(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Like `tryParseJson`, but also returns undefined for null and other primitive values. */
export function parseJsonObject(text: string | undefined): Record<string, unknown> | undefined {
  const value = tryParseJson(text);
  return typeof value === "object" && value !== null
    ? (value as Record<string, unknown>)
    : undefined;
}

/** Returns whether a parsed value has named fields, unlike an array, null or another primitive. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
