// Locates a syntax error in JavaScript. Node reports no position for `new Function` or for an ES
// module, but the stack of an error from `node:vm` starts with one.

import { compileFunction } from "node:vm";

/** Matches the syntax that only a module may contain. */
const moduleSyntax = /^[ \t]*(?:import\b[\w\s{},*$]*["'].*|export\s+(default\b)?)|\bimport\./gm;

/** Returns the line of `source` that caused `error`, or undefined if the cause is elsewhere. */
export function syntaxErrorLine(source: string, error: SyntaxError): number | undefined {
  const body = source.replace(
    moduleSyntax,
    (found, isDefault) => (isDefault ? "void " : "") + found.replace(/.+/g, ""),
  );
  try {
    compileFunction(body, [], { filename: "source" });
    return undefined;
  } catch (thrown) {
    const { message, stack = "" } = thrown as Error;
    const line = /^source:(\d+)/.exec(stack)?.[1];
    return line && (body === source || message === error.message) ? Number(line) : undefined;
  }
}
