// Runs one `portal` command line, for client commands and help. Every failure is printed as "Error:
// ...", followed by "Hint: ..." if there is a remedy.

import { type Command, CommanderError } from "commander";
import { OperationError } from "../base/operation-error.ts";
import { nearest } from "../base/text/edit-distance.ts";
import { escapeControls } from "../base/text/escape-controls.ts";
import type { LogOutputs } from "../io/log/log-outputs.ts";
import { normalizeArguments } from "./arguments.ts";
import { Cli } from "./context/command-run.ts";
import { commandNameOf } from "./context/global-options.ts";
import { spellQuotedCommands } from "./context/tool-name.ts";
import { mainCommand } from "./main-command.ts";
import type { CliIo } from "./terminal/cli-io.ts";
import { ExitCode, exitCodeFor } from "./terminal/exit-code.ts";

/**
 * Runs `argv`, which excludes the program name, and exits the process with the command's exit code.
 */
export async function runCli(argv: readonly string[], tool: () => string): Promise<void> {
  let logOutputs: LogOutputs | undefined;
  for (const stream of [process.stdout, process.stderr]) {
    // EPIPE means that the reader closed the pipe, as `head` does. That is not a failure.
    stream.on("error", (error: NodeJS.ErrnoException) => {
      if (logOutputs) return;
      process.exit(error.code === "EPIPE" ? ExitCode.success : ExitCode.error);
    });
  }
  const { env, stdout, stderr } = process;
  const exitCode = await runCommandLine(argv, {
    env,
    stdout,
    stderr,
    tool,
    treatOutputAsLog: async (log) => {
      logOutputs ??= (await import("../io/log/process-outputs.ts")).captureProcessOutputs();
      logOutputs.log = log;
    },
    // Node initializes stdin on first access, and few commands need it.
    get stdin() {
      return process.stdin;
    },
  });
  // Flush pending output before exiting, because writes to a pipe can be asynchronous.
  const flush = (stream: NodeJS.WriteStream) => new Promise((done) => stream.write("", done));
  await (logOutputs?.flush() ?? Promise.all([stdout, stderr].map(flush)));
  process.exit(exitCode);
}

/** Runs `argv` with the streams and environment in `io`, and returns the exit code. */
export async function runCommandLine(argv: readonly string[], io: CliIo): Promise<number> {
  const [first, ...rest] = argv;
  if (first === "etcdctl" || first === "etcdutl") return runEtcdTool(first, new Cli(io, rest));
  return runIn(new Cli(io, first === "--version" || first === "-v" ? ["version"] : argv));
}

async function runEtcdTool(tool: "etcdctl" | "etcdutl", cli: Cli): Promise<number> {
  const { translateEtcdTool } = await import("./etcd-tools.ts");
  try {
    const translation = translateEtcdTool(tool, cli.argv, cli.io.env);
    if ("output" in translation) {
      await cli.print(translation.output);
      return ExitCode.success;
    }
    // A copy of `io` would open standard input.
    const changes = { env: { value: translation.env }, isEtcdTool: { value: true } };
    const io: CliIo = Object.create(cli.io, changes);
    return await runIn(new Cli(io, translation.argv));
  } catch (error) {
    return report(cli, error);
  }
}

async function runIn(cli: Cli): Promise<number> {
  const { argv } = cli;
  try {
    const program = await mainCommand(cli);
    if (argv.length === 0) {
      program.outputHelp();
    } else if (argv[0] === "help") {
      printHelp(cli, program, argv.slice(1));
    } else {
      await program.parseAsync(normalizeArguments(argv, program), { from: "user" });
    }
    return ExitCode.success;
  } catch (error) {
    return report(cli, error);
  }
}

/** Explains the deepest command that the words name. Commander's `help` reads only the first word. */
function printHelp(cli: Cli, parent: Command, [name = "", ...rest]: readonly string[]): void {
  const child = parent.commands.find((it) => it.name() === name || it.aliases().includes(name));
  if (child) {
    printHelp(cli, child, rest);
    return;
  }
  parent.outputHelp();
  if (!/^\w/.test(name) || name === "help") return;
  const names = parent.commands.map((it) => it.name());
  const known = parent.parent ? undefined : commandSuggestions.get(name);
  const intended = known ?? nearest(name, names);
  if (intended) cli.note(`There is no command "${name}". Did you mean ${intended}?`);
}

/**
 * Suggestions for commands known from etcd v2, Redis or Consul. Matching by edit distance would
 * suggest `get` for `set`.
 */
const commandSuggestions: ReadonlyMap<string, string> = new Map([
  ["set", "put"],
  ["rm", "del"],
  ["delete", "del"],
  ["keys", "get --prefix '' --keys-only"],
]);

function report(cli: Cli, error: unknown): number {
  const { red, dim } = cli.colors(cli.io.stderr);
  const printError = (message: string, hint?: string) => {
    const text = escapeControls(message);
    // An empty message means that the command has already printed the failure.
    if (text !== "") cli.note(`${red("Error:")} ${spellQuotedCommands(text, cli.name)}`);
    if (hint) cli.note(`${dim("Hint:")} ${cli.spell(hint)}`);
  };
  if (error instanceof OperationError) {
    printError(error.message, error.hint);
    return exitCodeFor(error);
  }
  if (error instanceof CommanderError) {
    const isHelp = error.exitCode === 0 || error.code === "commander.help";
    if (isHelp) return ExitCode.success;
    const [message = "", ...suggestion] = error.message.replace(/^error: /, "").split("\n");
    const dashed = /^unknown option '(-.*)'$/.exec(message);
    const [first = ""] = cli.argv;
    const intended = message === `unknown command '${first}'` && commandSuggestions.get(first);
    const hint = intended
      ? `Did you mean ${intended}?`
      : suggestion.join(" ").replace(/^\(|\)$/g, "");
    const aboutDash = "put '--' before a key or value that starts with '-'";
    const aboutCommand = dashed && hintForCommand(cli.argv, dashed[1] as string);
    const aboutOutput = dashed && hintForOutput(dashed[1] as string, hint);
    printError(
      message,
      aboutCommand ||
        aboutOutput ||
        hint ||
        (dashed ? aboutDash : "`portal --help` lists all commands"),
    );
    return ExitCode.error;
  }
  printError(error instanceof Error ? (error.stack ?? error.message) : String(error));
  return ExitCode.error;
}

/** Returns a hint for the flags with which other tools select their output format. */
function hintForOutput(flag: string, suggestion: string): string | undefined {
  if (!/^(-o(json|yaml|wide)?|--(json|yaml|output|format))(=|$)/.test(flag)) return undefined;
  return `${suggestion} -w selects the output format, as in \`-w json\``.trim();
}

/**
 * Returns a hint if an unknown flag follows a worker's name and another argument. The flag then
 * probably belongs to the worker's own command.
 */
function hintForCommand(argv: readonly string[], flag: string): string | undefined {
  if (commandNameOf(argv) === "run") return "the command and its flags go after '--'";
  const [group, action = ""] = argv.slice(Math.max(0, argv.indexOf("worker")));
  if (group !== "worker" || !["create", "exec"].includes(action) || argv.includes("--")) return;
  const words = argv.slice(argv.indexOf("worker") + 2, argv.indexOf(flag));
  // Ignore an argument that directly follows a flag, because it may be the flag's value.
  const bare = words.filter((word, at) => !word.startsWith("-") && !words[at - 1]?.startsWith("-"));
  if (bare.length < 2) return;
  return `the command and its flags go after '--': \`portal worker ${action} NAME -- COMMAND ${flag}\``;
}
