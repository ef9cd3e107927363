// Extracts the tested steps from a page of the manual, and compares their output with the page.
//
// A code block is tested if its opening fence has one of these forms. It may be indented.
// - "console tested": each "$ " line is a command, which must print the lines below it.
// - "sh tested": a script whose commands must all succeed. Its output is ignored.
// - "yaml file=NAME": a file that the reader saves under that name.

export interface Step {
  readonly command: string;
  /** The documented output. It is undefined if only the exit status matters. */
  readonly expected: readonly string[] | undefined;
}

/** Matches values that differ in every run and that a reader copies: IDs and simple tokens. */
const generatedValue = /(?<!\.)\b[0-9a-f]{12,16}\b|(?<="token":")[^"]+/g;

export function stepsOf(page: string): Step[] {
  const blocks = page.matchAll(/^( *)```(\w+) (?:tested|file=(\S+))\n(.*?)\n\1```$/gms);
  return [...blocks].flatMap(([, indent = "", language, file, indented = ""]): Step[] => {
    const body = indented.replace(new RegExp(`^${indent}`, "gm"), "");
    if (language === "console") return consoleSteps(body);
    return [{ command: file ? `cat > ${file} <<'END'\n${body}\nEND` : body, expected: undefined }];
  });
}

/** Returns the steps of all console blocks, which the README does not mark as tested. */
export function tourSteps(readme: string): Step[] {
  return stepsOf(
    readme.replaceAll("```console", "```console tested").replace(/^ +\.{3}$/gm, "..."),
  );
}

/** A backslash at the end of a line, or a here-document, continues a command. */
function consoleSteps(block: string): Step[] {
  const steps: { command: string; expected: string[] }[] = [];
  let isContinued = false;
  for (const line of block.split("\n")) {
    const isCommand: boolean = isContinued || line.startsWith("$ ");
    if (isCommand && !isContinued) steps.push({ command: line.slice(2), expected: [] });
    const step = steps.at(-1);
    if (step === undefined) throw new Error(`A console block starts with output: ${line}`);
    if (isContinued) step.command += `\n${line}`;
    if (!isCommand) step.expected.push(line);
    const delimiter = /<<'(\w+)'/.exec(step.command)?.[1];
    isContinued = isCommand && (delimiter ? line !== delimiter : line.endsWith("\\"));
  }
  return steps;
}

/**
 * Numbers, IDs, units and Raft roles may differ from the page. Three dots stand for any text within
 * a line, or on their own for any number of lines. Without dots the order of lines is free, because
 * members are listed in any order.
 */
export function isAsDocumented(expected: readonly string[], actual: readonly string[]): boolean {
  if (expected.some((line) => line.includes("..."))) return matchesInOrder(expected, actual);
  const sorted = (lines: readonly string[]) => lines.map(normalize).sort().join("\n");
  return sorted(expected) === sorted(actual);
}

function matchesInOrder(expected: readonly string[], actual: readonly string[]): boolean {
  const [first, ...rest] = expected;
  if (first === undefined) return actual.length === 0;
  if (first === "...")
    return actual.some((_, i) => matchesInOrder(rest, actual.slice(i))) || matchesInOrder(rest, []);
  const [line, ...others] = actual;
  return line !== undefined && matchesLine(first, line) && matchesInOrder(rest, others);
}

function matchesLine(expected: string, actual: string): boolean {
  const parts = normalize(expected).split(/ ?\.\.\. ?/);
  const pattern = parts.map((part) => part.replace(/\W/g, "\\$&")).join(".*");
  return new RegExp(`^${pattern}$`).test(normalize(actual));
}

function normalize(line: string): string {
  return line
    .replace(generatedValue, "N")
    .replace(/\d+(\.\d+)?/g, "N")
    .replace(/\bN ?(ns|µs|ms|s|B|kB|MB|GB)\b/g, "N U")
    .replace(/\b(leader|follower)\b/g, "ROLE")
    .replace(/ +/g, " ")
    .trimEnd();
}

/** Pairs each ID or token in the documented output with the one that was actually printed. */
export function generatedValues(
  expected: readonly string[],
  actual: readonly string[],
): [documented: string, actual: string][] {
  const mask = (line: string) => line.replace(generatedValue, "ID");
  return expected.flatMap((line) => {
    const printed =
      actual.find((other) => mask(other) === mask(line)) ??
      actual.find((other) => normalize(other) === normalize(line));
    const values = printed?.match(generatedValue) ?? [];
    return (line.match(generatedValue) ?? []).map((value, i): [string, string] => [
      value,
      values[i] ?? value,
    ]);
  });
}
