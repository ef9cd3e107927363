// Lays out the help of the commands that parse their own flag tables instead of using commander.

import type { Flag, FlagTable } from "../../store/config/flags/flag.ts";

/** The source of such a command's help and of its section in the command reference. */
export interface ServingHelp {
  readonly paragraphs: readonly string[];
  readonly usages: readonly string[];
  readonly flags: FlagTable;
  readonly examples: readonly string[];
}

const helpColumns = 80;

export function formatServingHelp({ paragraphs, usages, flags, examples }: ServingHelp): string {
  return [
    ...paragraphs.flatMap((paragraph) => [...wrap(paragraph), ""]),
    "Usage:",
    ...usages.map((usage) => `  ${usage}`),
    "",
    "Flags:",
    ...Object.values(flags).flatMap(flagLines),
    "",
    "Examples:",
    ...examples.map((example) => `  $ ${example}`),
    "",
  ].join("\n");
}

function flagLines({ name, kind, defaultText, help }: Flag): string[] {
  const value = kind === "boolean" ? "" : ` ${kind}`;
  const shown = defaultText === "" || defaultText === "false" ? "" : ` (default ${defaultText})`;
  return [`  --${name}${value}`, ...wrap(help + shown, "    ")];
}

/** Wraps and indents a text to fit an 80-column terminal. */
export function wrap(text: string, indent = ""): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && line.length + 1 + word.length > helpColumns - indent.length) {
      lines.push(line);
      line = "";
    }
    line += line === "" ? word : ` ${word}`;
  }
  return [...lines, line].map((one) => indent + one);
}
