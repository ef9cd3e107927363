import { join } from "node:path";
import type { Command } from "commander";
import { expect, test, vi } from "vitest";
import { installation } from "../io/installation.ts";
import { parseArguments } from "../store/config/sources/arguments.ts";
import { normalizeArguments } from "./arguments.ts";
import { runCommandLine } from "./cli.ts";
import { Cli } from "./context/command-run.ts";
import { mainCommand } from "./main-command.ts";
import { gatewayHelp } from "./server/gateway-command.ts";
import { grpcProxyHelp } from "./server/grpc-proxy-command.ts";
import { parseProxyFlags } from "./server/proxy-flags.ts";
import { serverHelp } from "./server/server-help.ts";
import { statefulSetHelp } from "./server/statefulset-command.ts";
import { testIo } from "./testing/test-io.ts";

async function outputOf(...argv: string[]): Promise<string> {
  const { io, out } = testIo();
  expect(await runCommandLine(argv, io)).toBe(0);
  return out();
}

/** Returns the whole tree, and the help of all its commands as one text. */
async function allHelp(columns = 100) {
  const { io, out } = testIo();
  const program = await mainCommand(new Cli({ ...io, stdout: { ...io.stdout, columns } }, []));
  const below = (command: Command): Command[] => [command, ...command.commands.flatMap(below)];
  const commands = below(program);
  for (const command of commands) command.outputHelp();
  return { program, commands, text: out() };
}

/** Returns the arguments that a shell would pass to `portal`, or none for another program. */
function argumentsIn(example: string): string[] {
  const [, line = ""] = /(?:^|\| |<\()portal ((?:'[^']*'|"[^"]*"|[^|<>#)])*)/.exec(example) ?? [];
  const words = line.match(/'[^']*'|"[^"]*"|[^\s\\]+/g) ?? [];
  return words.map((word) => word.replace(/^['"]|['"]$/g, ""));
}

test("the help says what Portal does, and lists the commands by task before the options", async () => {
  const help = await outputOf("--help");
  expect(help).toMatch(/^Portal .*store.*etcd.*apps.*\n\nUsage: /);
  expect(help.match(/^\w.*(?=:$)/gm)).toEqual([
    "Key commands",
    "App commands",
    "Cluster commands",
    "Backup commands",
    "User and token commands",
    "Worker commands",
    "Other commands",
    "Global options",
    "Examples",
  ]);
  for (const argv of [[], ["help"], ["-h"]]) expect(await outputOf(...argv)).toBe(help);
});

test("help follows its arguments to a subcommand, and runs nothing", async () => {
  const help = await outputOf("worker", "delete", "--help");
  expect(await outputOf("help", "worker", "delete")).toBe(help);
  expect(await outputOf("help", "worker", "delete", "web")).toBe(help);
});

test("help suggests the right spelling of an unknown command", async () => {
  for (const words of [["deplyo"], ["worker", "deplyo"]]) {
    const { io, out, err } = testIo();
    expect(await runCommandLine(["help", ...words], io)).toBe(0);
    expect(out()).toBe(await outputOf("help", ...words.slice(0, -1)));
    expect(err()).toBe('There is no command "deplyo". Did you mean deploy?\n');
  }
});

test("help suggests put for set, although get is spelled more like it", async () => {
  const { io, err } = testIo();
  await runCommandLine(["help", "set"], io);
  expect(err()).toContain("Did you mean put?");
});

test.each(["start", "stop", "restart", "rollback"])(
  "%s with a name first suggests --app",
  async (name) => {
    const { io, err } = testIo();
    expect(await runCommandLine([name, "shop"], io)).not.toBe(0);
    expect(err()).toContain(`Hint: \`portal ${name} --app APP\``);
  },
);

test("every command in a list of more than ten has a group", async () => {
  const lists = (await allHelp()).commands.map((parent) =>
    parent.createHelp().visibleCommands(parent),
  );
  for (const command of lists.filter((list) => list.length > 10).flat())
    expect(command.helpGroup(), command.name()).toMatch(/^\w[\w ]* commands:$/);
});

test("the help ends with the manual's path only if the manual is installed", async () => {
  const lastLine = async () => (await outputOf("--help")).split("\n").at(-2);
  expect(await lastLine()).toBe(`Manual: ${join(import.meta.dirname, "../../docs/README.md")}`);
  using _missing = vi.spyOn(installation, "manualPath").mockReturnValue(undefined);
  expect(await lastLine()).toMatch(/^Manual: in the npm package/);
});

test.each([80, 100])("all help except examples and paths fits in %d columns", async (columns) => {
  const lines = (await allHelp(columns)).text.split("\n");
  expect(lines.filter((line) => line.length > columns && !/^( {2}\$|Manual:) /.test(line))).toEqual(
    [],
  );
});

test("a command line loads only the command that it names", async () => {
  const program = await mainCommand(new Cli(testIo().io, ["--hex", "delete", "a"]));
  expect(program.commands.map((command) => command.name())).toEqual(["del"]);
});

test("the parser accepts every example of a client command", async () => {
  const { program, commands, text } = await allHelp();
  for (const command of commands) {
    // A group must keep rejecting unknown subcommands, which it does only without an action.
    if (command.commands.length > 0 && command.registeredArguments.length === 0) continue;
    command.action(() => {});
  }
  const examples = text.match(/(?<=^ {2}\$ )(.*\\\n)*.*/gm) ?? [];
  const lines = examples.map(argumentsIn).filter((argv) => argv.length > 0);
  expect(lines.length).toBeGreaterThan(commands.length);
  for (const argv of lines) {
    const parse = () => program.parse(normalizeArguments(argv, program), { from: "user" });
    expect(parse, argv.join(" ")).not.toThrow();
  }
});

test("the parsers accept every example of a server command", () => {
  for (const example of serverHelp.examples) parseArguments(argumentsIn(example).slice(1));
  for (const { flags, usages, examples } of [gatewayHelp, grpcProxyHelp, statefulSetHelp]) {
    for (const [name, action = "", ...words] of examples.map(argumentsIn)) {
      expect(usages.join()).toContain(`portal ${name} ${action} `);
      const end = words.includes("--") ? words.indexOf("--") : words.length;
      parseProxyFlags(flags, [action, ...words.slice(0, end)], action);
      if (action === "start") parseArguments(words.slice(end + 1));
    }
  }
});
