// Finds the lines of a .env file that Node's dotenv or Docker Compose would read differently. The
// rules follow the parsers of dotenv 18 and compose-go 2.18. No note quotes a value, because it may
// be a secret.

import { type EnvLine, envLines, nameLines, withoutComment } from "./env-file.ts";

interface Difference {
  readonly appliesTo: (line: EnvLine) => boolean;
  readonly text: string;
}

/** Returns one note for each way in which the plain dialect reads the file differently. */
export function noteEnvDifferences(text: string): string[] {
  return notesFor(text, [...plainDifferences, ...syntaxDifferences]);
}

/** Does the same for a file of a Compose project, whose references Portal expands. */
export function noteComposeDifferences(text: string): string[] {
  return notesFor(text, syntaxDifferences);
}

const plainDifferences: readonly Difference[] = [
  {
    appliesTo: (line) => /\$[A-Za-z_{$]/.test(line.double?.replace(/\\./gs, " ") ?? bareOf(line)),
    text: `references such as \${NAME} and $NAME are kept as text, but Compose expands them. Write the full value, or use single quotes if the $ is literal.`,
  },
  {
    appliesTo: (line) => bareOf(line).includes("#"),
    text: "the # is part of the value, but dotenv starts a comment there. Quote the value, or put a space before a comment.",
  },
  {
    appliesTo: (line) => bareOf(line).startsWith("`"),
    text: "backticks are part of the value, but dotenv treats them as quotes. Use single quotes.",
  },
  {
    appliesTo: (line) => hasEscape(line, /[t"\\$]/),
    text: String.raw`the escapes \t, \", \\ and \$ are resolved, but dotenv keeps their backslashes. Write the exact value in single quotes.`,
  },
];

const syntaxDifferences: readonly Difference[] = [
  {
    appliesTo: (line) => hasEscape(line, /[abfv0]/),
    text: String.raw`\a, \b, \f, \v and \0 are kept as text, but Compose treats them as escapes. Write the exact value in single quotes.`,
  },
  {
    appliesTo: ({ rest = "" }) => rest.trim().split(" #")[0]?.trim() !== withoutComment(rest),
    text: "the comment is dropped, but Compose takes it as part of the value. Move it to a line of its own.",
  },
  {
    appliesTo: ({ single = "", rest = "" }) => /^\s*["']/.test(rest) || single.endsWith("\\"),
    text: "a quote is unclosed, escaped or followed by more text, so dotenv or Compose may read another value. Enclose the value in quotes of a kind that it does not contain.",
  },
];

function notesFor(text: string, differences: readonly Difference[]): string[] {
  const found = differences.map((it) => ({ ...it, places: [] as string[] }));
  for (const line of envLines(text)) {
    for (const { appliesTo, places } of found)
      if (appliesTo(line)) places.push(`${line.number} (${line.name})`);
  }
  return found.flatMap((it) => (it.places.length > 0 ? `${nameLines(it.places)}: ${it.text}` : []));
}

function bareOf({ rest = "" }: EnvLine): string {
  return withoutComment(rest);
}

function hasEscape({ double = "" }: EnvLine, letters: RegExp): boolean {
  return double.match(/\\./gs)?.some((it) => letters.test(it.charAt(1))) ?? false;
}
