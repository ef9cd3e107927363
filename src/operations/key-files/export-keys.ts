// Writes the keys under a prefix as a JSON document with one key per line, in key order:
//
//     {"format": "portal-keys", "version": 1, "revision": 42, "prefix": "app/", "keys": [
//       {"key": "app/name", "value": "demo"},
//       {"key": "app/logo", "valueBase64": "iVBORw0K"}
//     ]}
//
// All pages are read at one revision. The closing brackets are written last, so an incomplete export
// is never valid JSON. Invisible characters are escaped, which makes the output safe for a terminal.

import { isUtf8 } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import { formatName, formatVersion } from "./key-file.ts";

export interface ExportOptions {
  /** The revision to read. The default is the current one. */
  readonly revision?: number | undefined;
  /** Escapes all other characters too, for output that a shell may decode with a code page. */
  readonly isAsciiOnly?: boolean;
  readonly signal?: AbortSignal;
}

export interface ExportChunk {
  readonly text: string;
  /** The keys that `text` contains. */
  readonly kvs: readonly KeyValue[];
  readonly revision: number;
  /** The number of keys in the whole export. */
  readonly count: number;
}

/** A page of large values is split, because its text could exceed the heap or a string's limit. */
const maxChunkLength = 1024 * 1024;
/** Matches any control character except tab, CR and LF. */
const controlCharacter = /[^\P{Cc}\t\r\n]/u;
const invisibleCharacters = /[\p{C}\p{Zl}\p{Zp}]/gu;
const nonAsciiCharacters = /[^ -~]/g;

/**
 * Yields the document in chunks. It yields nothing before the store has accepted the first read.
 * Rejects with a PortalError, for example if the revision is compacted before the last page.
 */
export async function* exportKeys(
  client: Client,
  prefix: Uint8Array,
  options: ExportOptions = {},
): AsyncGenerator<ExportChunk, void> {
  const { signal } = options;
  const escaped = options.isAsciiOnly ? nonAsciiCharacters : invisibleCharacters;
  const pages = client.kv.pages(
    { prefix },
    { ...(options.revision && { revision: options.revision }), ...(signal && { signal }) },
  );
  let totals: Pick<ExportChunk, "revision" | "count"> | undefined;
  let separator = "\n";
  for await (const { kvs, more, count, revision } of pages) {
    let text = "";
    if (totals === undefined) {
      totals = { revision: options.revision || revision, count };
      text = `{"format": "${formatName}", "version": ${formatVersion}, "revision": ${totals.revision}, ${field("prefix", prefix, escaped)}, "keys": [`;
    }
    let start = 0;
    for (const [index, { key, value, lease }] of kvs.entries()) {
      if (text.length > maxChunkLength) {
        yield { text, kvs: kvs.slice(start, index), ...totals };
        [text, start] = ["", index];
      }
      const leased = lease === 0n ? "" : ', "leased": true';
      text += `${separator}  {${field("key", key, escaped)}, ${field("value", value, escaped)}${leased}}`;
      separator = ",\n";
    }
    yield { text: more ? text : `${text}\n]}\n`, kvs: kvs.slice(start), ...totals };
  }
}

function field(name: string, bytes: Uint8Array, escaped: RegExp): string {
  const buffer = asBuffer(bytes);
  const text = isUtf8(buffer) ? buffer.toString() : undefined;
  if (text === undefined || controlCharacter.test(text)) {
    return `"${name}Base64": "${buffer.toString("base64")}"`;
  }
  return `"${name}": ${JSON.stringify(text).replace(escaped, unicodeEscape)}`;
}

function unicodeEscape(character: string): string {
  return character
    .split("")
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .join("");
}
