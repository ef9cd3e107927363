// Picks the results out of restic's output. A warning or a wrapper script can add other lines to it.

import { isRecord, parseJsonObject, tryParseJson } from "../../base/encoding/try-parse-json.ts";

/** Returns the objects in output that has one on each line. */
export function jsonLines(text: string): Record<string, unknown>[] {
  return text.split("\n").map(parseJsonObject).filter(isRecord);
}

/** Returns the array of objects that one line holds. */
export function jsonArray<Item>(text: string): Item[] | undefined {
  const values = text.split("\n").map(tryParseJson);
  return values.find((it): it is Item[] => Array.isArray(it) && it.every(isRecord));
}

/**
 * Returns the object that has `field`, and is either indented or on one line. Other text may follow
 * it on that line, because a dumped file need not end in a newline.
 */
export function jsonObject(text: string, field: string): Record<string, unknown> | undefined {
  const candidates = text.match(/^\{(?:\n(?: [^\n]*\n)*|[^\n]*)\}/gm) ?? [];
  return candidates.map(parseJsonObject).find((it) => it && field in it);
}

/** Returns the ids that `restic list` has printed. A stray word acts like the id of a deleted file. */
export function idLines(text: string): string[] {
  return text.match(/^\w+$/gm) ?? [];
}
