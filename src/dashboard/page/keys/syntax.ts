// Guesses whether a value is meant to be JSON or YAML, and warns if it is broken. The parsers are
// loaded only when there is something to check.

import type { ShownValue, ValueView } from "../../api.ts";
import { loadModule } from "../lib/use-module.ts";
import { visibleText } from "../lib/visible-text.ts";
import { isValidJson } from "./json-layout.ts";

export const syntaxLabels = { text: "Text", json: "JSON", yaml: "YAML" } as const;
export type Syntax = keyof typeof syntaxLabels;

/** Only this much of the start of a value is matched against the patterns below. */
const sampleLength = 4096;
const jsonStart = /^(?:\{\s*["}]|\[\s*[{"])/;
/** Matches a directive, a document marker, a list item or a mapping key. */
const yamlStart = /^(?:%YAML|---(?:\s|$)|- |["']?[\p{L}\p{N}_./-]+["']?:(?:\s|$))/u;

/** The key's extension decides if it has one. Otherwise the start of the text does. */
export function detectSyntax(key: string, text: string): Syntax {
  if (/\.json$/i.test(key)) return "json";
  if (/\.ya?ml$/i.test(key)) return "yaml";
  if (/\.(?:txt|md|log|ini|toml|properties)$/i.test(key)) return "text";
  const start = text.slice(0, sampleLength).trimStart();
  if (jsonStart.test(start) || (start.startsWith("[") && isValidJson(text))) return "json";
  const firstLine = start.split("\n").find((line) => !/^\s*(?:#|$)/.test(line)) ?? "";
  return yamlStart.test(firstLine.trimStart()) ? "yaml" : "text";
}

/** Resolves to a message if `text` is not valid in `syntax`. Rejects with a RequestFailure. */
export async function syntaxWarning(text: string, syntax: Syntax): Promise<string | undefined> {
  if (syntax === "text") return undefined;
  const { findSyntaxError } = await loadModule(() => import("./syntax-error.ts"));
  const body = text.replace(/^\ufeff/, "");
  const error = findSyntaxError(body, syntax);
  if (!error) return undefined;
  const line = body.slice(0, error.offset).split("\n").length;
  const where = error.offset === undefined ? "" : ` (line ${line})`;
  return `The value is not valid ${syntaxLabels[syntax]}${where}: ${visibleText(error.message)}`;
}

/**
 * Like `syntaxWarning`, for a file that is uploaded to `key`. The value that it replaces decides the
 * syntax first, so that a file with a broken start is not mistaken for plain text.
 */
export async function uploadWarning(
  key: string,
  file: ValueView,
  replaced?: ShownValue,
): Promise<string | undefined> {
  const syntaxOf = (value?: ShownValue) =>
    detectSyntax(key, value && "text" in value ? value.text : "");
  const stored = syntaxOf(replaced);
  const syntax = stored === "text" ? syntaxOf(file) : stored;
  if (syntax === "text" || file.truncated) return undefined;
  if ("text" in file) return syntaxWarning(file.text, syntax);
  return `The file is not UTF-8 text, so programs that expect ${syntaxLabels[syntax]} may fail to read it. If it is in UTF-16 or a legacy code page, save it as UTF-8 and choose it again.`;
}
