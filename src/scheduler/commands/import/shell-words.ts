// Splits and joins command lines by the quoting rules of a POSIX shell, without any expansion.

import { ImportError } from "./draft.ts";

const tokenPattern = /(\s+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.?)|([^\s'"\\]+)|(.)/gs;
/** The same, but a backslash also escapes a character within single quotes. */
const escapingPattern = /(\s+)|'((?:[^'\\]|\\.)*)'|"((?:[^"\\]|\\.)*)"|\\(.?)|([^\s'"\\]+)|(.)/gs;

/**
 * Splits a command line into words. Pass `unescaped` for formats in which backslash escapes are the
 * same inside and outside quotes.
 */
export function splitCommand(line: string, unescaped?: (text: string) => string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  for (const [all, blank, single, double, escaped, plain, open] of `${line} `.matchAll(
    unescaped ? escapingPattern : tokenPattern,
  )) {
    if (open) throw new ImportError(`a quote (${open}) is not closed`);
    if (blank) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (unescaped) word = (word ?? "") + (single ?? double ?? all);
    else word = (word ?? "") + (single ?? double?.replace(/\\(["\\])/g, "$1") ?? escaped ?? plain);
  }
  if (word !== undefined) throw new ImportError("a command ends with a backslash");
  return unescaped ? words.map(unescaped) : words;
}

export function quote(word: string): string {
  return /^[\w./:=@%+,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

export function joinCommand(words: readonly string[]): string {
  return words.map(quote).join(" ");
}

/**
 * Returns a worker's `run` field. If there are `steps`, a shell runs them first and then execs the
 * command.
 */
export function runAfter(steps: readonly string[], command: readonly string[], quoted = quote) {
  if (steps.length === 0) return { command: [...command] };
  return { shell: [...steps, `exec ${command.map(quoted).join(" ")}`].join("; ") };
}

/** Returns a command that runs `command` with the variables in `assignments`, each NAME=value. */
export function withAssignments(
  assignments: readonly string[],
  command: readonly string[],
): string[] {
  return assignments.length === 0 ? [...command] : ["env", ...assignments, ...command];
}
