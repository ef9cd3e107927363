// The blocks of docs/operate/README.md that begin with ```console tested are typed into one shell, in order: each command must
// print what stands below it.
// Lines of dots stand for any lines. Numbers, ids and times may differ; the ports are other ones, so that nothing on
// this machine is in the way. PORTAL_DOCS_OUTPUT=FILE writes the page with the output that was really seen.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { freePorts } from "./support/free-ports.mjs";
import { measureStretch } from "./support/stretch.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const page = join(root, "docs/operate/README.md");
const elsewhere: Readonly<Record<string, string>> = {
  "cluster.md": join(root, "docs/operate/cluster.md"),
  "cli.md": join(root, "docs/clients/command-line.md"),
};
/** What hangs ends here, and no slow machine does. */
const commandTimeoutMs = 600_000;

interface Step {
  readonly command: string;
  readonly expected: readonly string[];
}

/** The page, and those that it leads to, in the order of its links. */
function wholeGuide(): string {
  const index = readFileSync(page, "utf8");
  const links = index.matchAll(/\((operate\/[a-z-]+\.md|cluster\.md|cli\.md)/g);
  const names = new Set(Array.from(links, ([, name = ""]) => name));
  const pages = [...names].map((name) =>
    readFileSync(elsewhere[name] ?? join(root, "docs/operate", basename(name)), "utf8"),
  );
  return [index, ...pages].join("\n");
}

/** `$ ` begins a command, which a backslash at its end or a here-document goes on with; the rest is output. */
function stepsOf(block: string): Step[] {
  const steps: { command: string; expected: string[] }[] = [];
  let isOpen = false;
  for (const line of block.replace(/\n$/, "").split("\n")) {
    const step = steps[steps.length - 1];
    if (line.startsWith("$ ")) steps.push({ command: line.slice(2), expected: [] });
    else if (isOpen && step) step.command += `\n${line}`;
    else step?.expected.push(line);
    const { command } = steps[steps.length - 1] ?? { command: "" };
    const heredoc = /<<'(\w+)'/.exec(command);
    const isCommand: boolean = line.startsWith("$ ") || isOpen;
    isOpen = isCommand && (heredoc ? line !== heredoc[1] : line.endsWith("\\"));
  }
  return steps;
}

/** What may differ from run to run becomes the same. */
function normal(line: string): string {
  return line
    .replace(/(?<!\.)\b[0-9a-f]{12,16}\b/g, "N")
    .replace(/\d+(\.\d+)?/g, "N")
    .replace(/\bN ?(ns|µs|ms|s|B|kB|MB|GB)\b/g, "N U")
    .replace(/\b(leader|follower)\b/g, "ROLE")
    .replace(/ +/g, " ")
    .replace(/[─┌┐└┘├┤┬┴┼]+/g, "-")
    .trimEnd();
}

/** Members come in any order, so that lines may; not where some of them are left out. */
function isAsExpected(expected: readonly string[], seen: readonly string[]): boolean {
  if (expected.includes("...")) return matches(expected, seen);
  const sorted = (lines: readonly string[]) => lines.map(normal).sort().join("\n");
  return sorted(expected) === sorted(seen);
}

function matches(expected: readonly string[], seen: readonly string[]): boolean {
  const [first, ...rest] = expected;
  if (first === undefined) return seen.length === 0;
  if (first === "...")
    return seen.some((_, i) => matches(rest, seen.slice(i))) || matches(rest, []);
  return (
    seen.length > 0 && normal(first) === normal(seen[0] as string) && matches(rest, seen.slice(1))
  );
}

/** The command with the time limits in it, and those of the cluster that it sets up, as this machine needs them. */
function stretched(command: string, stretch: number): string {
  return command
    .replace(
      /(?<=--command-timeout=|curl -sN -m )\d+/g,
      (seconds) => `${Number(seconds) * stretch}`,
    )
    .replace(/^name: NAME$/m, `$&\nelection-timeout: ${1_000 * stretch}`);
}

class Shell {
  readonly #bash: ChildProcess;
  #output = "";
  #wake: () => void = () => {};

  constructor(folder: string, stretch: number) {
    this.#bash = spawn("bash", ["--norc", "--noprofile"], {
      cwd: folder,
      detached: true,
      stdio: ["pipe", "pipe", "pipe"],
      env: {
        ...process.env,
        PATH: `${join(root, "bin")}:${process.env.PATH}`,
        HOME: folder,
        NO_COLOR: "1",
        PORTAL_DIAL_TIMEOUT: `${2 * stretch}s`,
        PORTAL_COMMAND_TIMEOUT: `${5 * stretch}s`,
      },
    });
    for (const stream of [this.#bash.stdout, this.#bash.stderr]) {
      stream?.on("data", (chunk) => {
        this.#output += chunk;
        this.#wake();
      });
    }
    this.#bash.stdin?.write("exec 2>&1\n");
  }

  async run(command: string): Promise<string[]> {
    const mark = "--- done ---";
    this.#output = "";
    this.#bash.stdin?.write(`${command}\nprintf '\\n${mark}\\n'\n`);
    const deadlineMs = performance.now() + commandTimeoutMs;
    while (!this.#output.includes(`\n${mark}\n`)) {
      if (performance.now() > deadlineMs) throw new Error(`${command} goes on:\n${this.#output}`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        setTimeout(resolve, 200);
      });
    }
    const text = this.#output.slice(0, this.#output.indexOf(`\n${mark}\n`)).replace(/\n$/, "");
    return text === "" ? [] : text.split("\n");
  }

  end(): void {
    // With everything that was started in it.
    if (this.#bash.pid !== undefined) process.kill(-this.#bash.pid, "SIGKILL");
  }
}

test("docs/operate/README.md does what it says", { timeout: 3_600_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-operate-"));
  const text = wholeGuide();
  const wanted = [...new Set(text.match(/\b2[34]\d\d\b/g))];
  const ports = await freePorts(wanted.length);
  const own = (line: string) =>
    line.replace(/\b2[34]\d\d\b/g, (port) => String(ports[wanted.indexOf(port)]));
  const theirs = (line: string) =>
    line.replace(/\b\d{4,5}\b/g, (port) => wanted[ports.indexOf(Number(port))] ?? port);
  const stretch = measureStretch();
  const shell = new Shell(folder, stretch);
  let seenPage = text;
  const problems: string[] = [];
  try {
    for (const [block, body] of text.matchAll(/^```console tested\n(.*?)^```$/gms)) {
      const printed: string[] = ["```console tested"];
      for (const { command, expected } of stepsOf(body as string)) {
        const seen = (await shell.run(stretched(own(command), stretch))).map(theirs);
        printed.push(`$ ${command}`, ...seen);
        if (isAsExpected(expected, seen)) continue;
        problems.push(
          `$ ${command}\nshould print\n${expected.join("\n")}\nbut prints\n${seen.join("\n")}`,
        );
      }
      seenPage = seenPage.replace(block, () => [...printed, "```"].join("\n"));
    }
  } finally {
    shell.end();
    rmSync(folder, { recursive: true, force: true });
  }
  const output = process.env.PORTAL_DOCS_OUTPUT;
  if (output !== undefined) writeFileSync(output, seenPage);
  expect(problems.join("\n\n")).toBe("");
});
