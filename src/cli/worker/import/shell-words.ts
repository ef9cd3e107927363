// From command lines to words and back, by the quoting rules of a POSIX shell. Nothing is expanded.

import { ImportError } from "./draft.ts";

const PIECE = /(\s+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.?)|([^\s'"\\]+)|(.)/gs;

/** `unescaped`: for formats in which a backslash means the same inside quotes and outside. */
export function splitCommand(line: string, unescaped?: (text: string) => string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  for (const [all, blank, single, double, escaped, plain, open] of `${line} `.matchAll(PIECE)) {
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

/** A worker's `run`. With `steps` a shell does those first, and then gives its place to the command. */
export function runAfter(steps: readonly string[], command: readonly string[], quoted = quote) {
  if (steps.length === 0) return { command: [...command] };
  return { shell: [...steps, `exec ${command.map(quoted).join(" ")}`].join("; ") };
}
