// Parses JSON and YAML as leniently as other supervisors do. Portal's own files are parsed more
// strictly.

import { type Document, isAlias, LineCounter, parseDocument, visit } from "yaml";
import { ImportError, type Positions } from "./draft.ts";

/**
 * Parses YAML with merge keys, or JSON with JavaScript's comments, unquoted keys and trailing
 * commas. `readNumber` may interpret the text of a number differently. `positions` receives the
 * line of each string.
 */
export function parseData(
  text: string,
  readNumber?: (source: string) => string | undefined,
  positions?: Positions,
): unknown {
  const isJson = /^\s*([{[]|\/[/*])/.test(text);
  const lineCounter = new LineCounter();
  const document = parseDocument(isJson ? asYaml(text) : text, {
    lineCounter,
    merge: true,
    uniqueKeys: !isJson,
  });
  try {
    const problem = syntaxErrorOf(document, lineCounter);
    if (problem) throw new Error(problem);
    visit(document, {
      Scalar(_, node) {
        if (typeof node.value === "string")
          positions?.set(node.value, `line ${lineCounter.linePos(node.range?.[0] ?? 0).line}`);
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

/** Describes the first syntax error. The library reports an unknown alias late and without a line. */
export function syntaxErrorOf(document: Document, lines: LineCounter): string | undefined {
  if (document.errors[0]) return document.errors[0].message;
  const anchors = new Set<string | undefined>();
  let problem: string | undefined;
  visit(document, {
    Node(_, node) {
      anchors.add(node.anchor);
      if (!isAlias(node) || anchors.has(node.source)) return;
      problem ??= `the alias *${node.source} on line ${lines.linePos(node.range?.[0] ?? 0).line} has no anchor`;
    },
  });
  return problem;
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
