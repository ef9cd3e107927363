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
import { countKeys, spansOf } from "./stored-code.ts";

export interface ExportOptions {
  /** The revision to read. The default is the current one. */
  readonly revision?: number | undefined;
  /** Escapes all other characters too, for output that a shell may decode with a code page. */
  readonly isAsciiOnly?: boolean;
  readonly includeCode?: boolean | undefined;
  readonly signal?: AbortSignal;
}

export interface ExportChunk {
  readonly text: string;
  /** The keys that `text` contains. */
  readonly kvs: readonly KeyValue[];
  readonly revision: number;
  /** The number of keys in the whole export. */
  readonly count: number;
  /** The number of keys that are left out because they hold stored code. */
  readonly skippedCode: number;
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
  const call = {
    ...(options.revision && { revision: options.revision }),
    ...(signal && { signal }),
  };
  const { revision, count, codeCount } = await countKeys(client, prefix, call);
  const skippedCode = options.includeCode ? 0 : codeCount;
  const totals = { revision, count: count - skippedCode, skippedCode };
  let text = `{"format": "${formatName}", "version": ${formatVersion}, "revision": ${revision}, ${field("prefix", prefix, escaped)}, "keys": [`;
  let kvs: KeyValue[] = [];
  let separator = "\n";
  for (const span of spansOf(prefix, skippedCode === 0)) {
    for await (const page of client.kv.pages(span, { ...call, revision })) {
      for (const kv of page.kvs) {
        const leased = kv.lease === 0n ? "" : ', "leased": true';
        text += `${separator}  {${field("key", kv.key, escaped)}, ${field("value", kv.value, escaped)}${leased}}`;
        separator = ",\n";
        kvs.push(kv);
        const awaitsPage = page.more && kv === page.kvs.at(-1);
        if (text.length <= maxChunkLength && !awaitsPage) continue;
        yield { text, kvs, ...totals };
        [text, kvs] = ["", []];
      }
    }
  }
  yield { text: `${text}\n]}\n`, kvs, ...totals };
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
