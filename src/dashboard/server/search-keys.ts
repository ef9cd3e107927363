// Searches keys and values for a substring, ignoring case. The store has no index for this, so the
// search is a scan. One request scans a bounded part of the range and returns the key at which the
// next one continues. The server keeps no state in between, and no revision is pinned, so a search
// can be resumed at any time, on any Transfer and after a compaction.

import { asBuffer } from "../../base/bytes.ts";
import type { Client, KeyValue } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { Secrets } from "../../operations/key-files/secret-keys.ts";
import { countKeys, spansOf } from "../../operations/key-files/stored-code.ts";
import { scanKeys } from "../../operations/key-listing/scan-keys.ts";
import type { Excerpt, SearchMatch, SearchScope, SearchView } from "../api.ts";
import { shownValue } from "./values.ts";

/** A request ends at the first of these limits, or when it has found enough matches. */
const maxScannedKeys = 50_000;
const maxScannedBytes = 32 * 1024 * 1024;
const maxDurationMs = 1_000;

const maxPreviewBytes = 256;
const charactersBefore = 16;
const charactersAfter = 100;

export interface SearchQuery {
  readonly prefix: Uint8Array;
  /** The key at which to continue, or undefined for the first request of a search. */
  readonly from: Uint8Array | undefined;
  readonly text: string;
  readonly scope: SearchScope;
  /** Maximum number of matches. */
  readonly limit: number;
}

/** Scans the next part of the range. Stops reading and rejects as soon as `signal` aborts. */
export async function searchKeys(
  client: Client,
  query: SearchQuery,
  secrets: Secrets,
  signal: AbortSignal,
): Promise<SearchView> {
  const { prefix, from, scope, limit } = query;
  const pattern = new RegExp(query.text.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&"), "iu");
  const counts = from ? undefined : await countKeys(client, prefix, { signal });
  const totals = counts && {
    total: counts.count - counts.codeCount,
    ...(counts.codeCount > 0 && { skippedCode: counts.codeCount }),
  };
  const matches: SearchMatch[] = [];
  let [scanned, scannedBytes, skippedSecrets] = [0, 0, 0];
  const view = () => ({ matches, scanned, skippedSecrets, ...totals });
  const deadline = performance.now() + maxDurationMs;
  for await (const kvs of remainingKeys(client, query, signal)) {
    for (const kv of kvs) {
      const isAtLimit =
        matches.length === limit ||
        scanned === maxScannedKeys ||
        scannedBytes >= maxScannedBytes ||
        (scanned > 0 && performance.now() > deadline);
      if (isAtLimit) return { ...view(), next: keyText(kv.key) };
      scanned++;
      scannedBytes += kv.key.length + kv.value.length;
      // A match in a masked value would reveal a part of it, so secrets match only by name.
      const isSecret = scope !== "keys" && secrets.has(kv.key);
      if (isSecret) skippedSecrets++;
      const inKey = scope === "values" ? undefined : findInKey(kv, pattern);
      const inValue = scope === "keys" || isSecret ? undefined : findInValue(kv, pattern);
      if (!inKey && !inValue) continue;
      matches.push({
        key: keyText(kv.key),
        ...(inKey && { inKey }),
        ...(inValue && { inValue }),
        ...(!inValue && scope !== "keys" && { value: shownValue(kv, maxPreviewBytes, secrets) }),
      });
    }
  }
  return view();
}

async function* remainingKeys(
  client: Client,
  { prefix, from = prefix, scope }: SearchQuery,
  signal: AbortSignal,
): AsyncGenerator<readonly KeyValue[], void> {
  const spans = spansOf(prefix);
  for (const span of spans) {
    if (span !== spans.at(-1) && Buffer.compare(from, span.to) >= 0) continue;
    const rest = Buffer.compare(from, span.from) > 0 ? { ...span, from } : span;
    yield* scanKeys(client, rest, { keysOnly: scope === "keys", signal });
  }
}

/** Matches the key as the page shows it, with escapes, and also as the user's programs write it. */
function findInKey(kv: KeyValue, pattern: RegExp): Excerpt | undefined {
  const shown = keyText(kv.key);
  const found = pattern.exec(shown);
  if (found) {
    const end = found.index + found[0].length;
    return { before: shown.slice(0, found.index), match: found[0], after: shown.slice(end) };
  }
  const matchesUnescaped = shown.includes("\\") && pattern.test(asBuffer(kv.key).toString());
  return matchesUnescaped ? { before: shown, match: "", after: "" } : undefined;
}

/** Invalid UTF-8 is decoded leniently, so text inside a binary value is found too. */
function findInValue(kv: KeyValue, pattern: RegExp): Excerpt | undefined {
  const text = asBuffer(kv.value).toString();
  const found = pattern.exec(text);
  if (!found) return undefined;
  const start = Math.max(0, found.index - charactersBefore);
  const end = found.index + found[0].length;
  // The cuts must not leave half of a surrogate pair.
  const before = text.slice(start, found.index).replace(/^\p{Cs}/u, "");
  const after = text.slice(end, end + charactersAfter).replace(/\p{Cs}$/u, "");
  return {
    before: start > 0 ? `…${before}` : before,
    match: found[0],
    after: end + charactersAfter < text.length ? `${after}…` : after,
  };
}
