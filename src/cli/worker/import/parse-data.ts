// JSON and YAML as other tools take them, which is less strictly than Portal takes its own files.

import { parseDocument } from "yaml";
import { ImportError } from "./draft.ts";

/** YAML with merge keys, or JSON with what JavaScript allows in it. */
export function parseData(text: string): unknown {
  const isJson = /^\s*([{[]|\/[/*])/.test(text);
  const document = parseDocument(isJson ? asYaml(text) : text, {
    merge: true,
    uniqueKeys: !isJson,
  });
  try {
    if (document.errors[0]) throw document.errors[0];
    // Through JSON, which refuses an alias that holds itself.
    return JSON.parse(JSON.stringify(document.toJS({ maxAliasCount: 1_000 })));
  } catch (error) {
    throw new ImportError(`it is neither JSON nor YAML: ${(error as Error).message}`);
  }
}

/** YAML has bare keys, single quotes and last commas too, but other comments, and wants a blank behind a colon. */
function asYaml(text: string): string {
  const pieces = /"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)|:/g;
  return text.replace(pieces, (piece) => {
    if (piece === ":") return ": ";
    return piece.startsWith("/") ? piece.replace(/.+/g, " ") : piece;
  });
}
