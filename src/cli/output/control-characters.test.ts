import { Command } from "commander";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { createLogger } from "../../base/log/logger.ts";
import { runCommandLine } from "../cli.ts";
import { Cli, CommandRun } from "../context/command-run.ts";
import { testIo } from "../testing/test-io.ts";
import { plainTable } from "./plain-table.ts";
import { createPrinter } from "./printer.ts";
import { doneView } from "./view.ts";

const raw = "a\r\x1b[2K\x1b[8m\x07\x7f\x9b\u202e\u2066é";
const escaped = String.raw`a\x0d\x1b[2K\x1b[8m\x07\u007f\u009b\u202e\u2066é`;

function terminal(isTTY = false) {
  const streams = testIo({ isTTY });
  const cli = new Cli(streams.io, []);
  return { ...streams, cli, colors: cli.colors(streams.io.stdout) };
}

test.each([false, true])("text is escaped and keeps its colours (terminal: %s)", async (isTTY) => {
  const { cli, colors, out, err } = terminal(isTTY);
  const { bold, dim, red, green, yellow, cyan } = colors;
  const painted = [bold, dim, red, green, yellow, cyan].map((paint) => paint("👩‍💻")).join("\t");
  await cli.print(`${painted}${raw}\n`);
  cli.note(painted + raw);
  expect([out(), err()]).toEqual(Array(2).fill(`${painted}${escaped}\n`));
});

test("bytes are printed unchanged", async () => {
  const { cli, out } = terminal();
  await cli.print(Buffer.from(raw));
  expect(out()).toBe(raw);
});

test("JSON keeps its value", async () => {
  const { cli, out } = terminal();
  await cli.print(JSON.stringify([raw, "\\\u202e"]));
  expect(JSON.parse(out())).toEqual([raw, "\\\u202e"]);
});

test.each([false, true])("JSON is escaped only on a terminal (%s)", async (isTTY) => {
  const { cli, out } = terminal(isTTY);
  await (await CommandRun.of(cli, new Command())).printJson("\u200f");
  expect(out()).toBe(isTTY ? '"\\u200f"\n' : '"\u200f"\n');
});

test("a cell cannot add a row or shift a column", () => {
  const rows = [["\x1b[31m\n\t", "b"]];
  expect(plainTable(["A", "B"], rows, terminal())).toBe("A             B\n\\x1b[31m\\n\\t  b\n");
});

test("a name cannot add a line to a confirmation", () => {
  const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
  const view = doneView(header, "Role a\nRole root deleted");
  expect(view.simple({ hex: false, ...terminal() })).toBe("Role a\\nRole root deleted\n");
});

test("a table with borders stays aligned", async () => {
  const print = await createPrinter("table", { hex: false, colors: terminal().colors });
  const text = String(
    print({ simple: () => "", json: () => null, table: ({ draw }) => draw(["A"], [[raw]]) }),
  );
  expect(text).toContain(`│ ${escaped} │\n└${"─".repeat(escaped.length + 2)}┘`);
});

test("an error escapes the text that it quotes, including colours", async () => {
  const { io, err } = terminal(true);
  await runCommandLine(["import", `${raw}\x1b[32m`], io);
  expect(err()).toContain(`cannot read ${escaped}\\x1b[32m`);
});

test.each([raw, "a\u202eb", "a\nb\u202e"])("a dry run prints %j as equal YAML", async (value) => {
  const stdin = JSON.stringify({ script: "a.js", env: { A: value }, [raw]: 1 });
  const { io, out } = testIo({ stdin });
  await runCommandLine(["worker", "import", "-", "--dry-run"], io);
  expect(out()).toContain(`# ignored: ${escaped}`);
  expect(out()).not.toMatch(/[^\P{C}\n]/u);
  expect(parse(out()).environment.A).toBe(value);
});

test.each(["short", "console"] as const)("the %s log format is escaped", (format) => {
  const lines: string[] = [];
  createLogger({ level: "info", format, now: () => 0, write: (it) => lines.push(it) }).info(raw);
  expect(lines[0]).toContain(escaped);
});
