// Parses JSON and YAML as leniently as other supervisors do. Portal's own files are parsed more
// strictly.

import { parseDocument, visit } from "yaml";
import { ImportError } from "./draft.ts";

/**
 * Parses YAML with merge keys, or JSON with JavaScript's comments, unquoted keys and trailing
 * commas. `readNumber` may interpret the text of a number differently.
 */
export function parseData(
  text: string,
  readNumber?: (source: string) => string | undefined,
): unknown {
  const isJson = /^\s*([{[]|\/[/*])/.test(text);
  const document = parseDocument(isJson ? asYaml(text) : text, {
    merge: true,
    uniqueKeys: !isJson,
  });
  try {
    if (document.errors[0]) throw document.errors[0];
    visit(document, {
      Scalar(_, node) {
        if (typeof node.value !== "number") return;
        node.value = readNumber?.(node.source ?? "") ?? node.value;
      },
    });
    // The round trip through JSON rejects circular aliases.
    return JSON.parse(JSON.stringify(document.toJS({ maxAliasCount: 1_000 })));
  } catch (error) {
    throw new ImportError(`the file is neither JSON nor YAML: ${(error as Error).message}`);
  }
}

/**
 * Converts lenient JSON to YAML. YAML already accepts unquoted keys, single quotes and trailing
 * commas, so this only removes comments and adds a space after each colon.
 */
function asYaml(text: string): string {
  const tokenPattern = /"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)|:/g;
  return text.replace(tokenPattern, (token) => {
    if (token === ":") return ": ";
    return token.startsWith("/") ? token.replace(/.+/g, " ") : token;
  });
}
