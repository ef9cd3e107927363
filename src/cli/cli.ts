// Runs one command line of `portal`, client commands and help, and tells failures in one form:
// "Error: what happened" and, where there is something to do about it, a hint.

import { CommanderError } from "commander";
import { normalizeArguments } from "./arguments.ts";
import type { CliIo } from "./cli-io.ts";
import { Cli } from "./commands/command-run.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { mainCommand } from "./main-command.ts";
import { spellQuotedCommands } from "./tool-name.ts";

/** Runs `argv` (without the program's name) in this process, and ends it with the exit code. */
export async function runCli(argv: readonly string[], tool: () => string): Promise<void> {
  let isOutputLog = false;
  for (const stream of [process.stdout, process.stderr]) {
    // The reader left, as `head` does: nothing more to say.
    stream.on("error", (error: NodeJS.ErrnoException) => {
      if (isOutputLog) return;
      process.exit(error.code === "EPIPE" ? ExitCode.success : ExitCode.error);
    });
  }
  const { env, stdout, stderr } = process;
  const exitCode = await runCommandLine(argv, {
    env,
    stdout,
    stderr,
    tool,
    treatOutputAsLog: () => {
      isOutputLog = true;
    },
    // Node sets it up at the first look, and few commands read it.
    get stdin() {
      return process.stdin;
    },
  });
  // What was written to a pipe may still be on its way.
  await new Promise<void>((resolve) => stdout.write("", () => resolve()));
  process.exit(exitCode);
}

/** Runs `argv` in the world `io`. Returns the exit code. */
export async function runCommandLine(argv: readonly string[], io: CliIo): Promise<number> {
  const isVersion = argv[0] === "--version" || argv[0] === "-v";
  return runIn(new Cli(io, isVersion ? ["version"] : argv));
}

async function runIn(cli: Cli): Promise<number> {
  const { argv } = cli;
  try {
    const program = await mainCommand(cli);
    if (argv.length === 0) {
      program.outputHelp();
    } else {
      await program.parseAsync(normalizeArguments(argv, program), { from: "user" });
    }
    return ExitCode.success;
  } catch (error) {
    return report(cli, error);
  }
}

/** What people type who know etcd v2, Redis or Consul. By its letters, `set` would be taken for `get`. */
const commandsByHabit: ReadonlyMap<string, string> = new Map([
  ["set", "put"],
  ["rm", "del"],
  ["delete", "del"],
  ["ls", "get --prefix '' --keys-only"],
  ["keys", "get --prefix '' --keys-only"],
  ["start", "server"],
  ["status", "cluster status"],
]);

function report(cli: Cli, error: unknown): number {
  const { red, dim } = cli.colors(cli.io.stderr);
  const say = (message: string, hint?: string) => {
    // An empty message: the command has told it already.
    if (message !== "") cli.note(`${red("Error:")} ${spellQuotedCommands(message, cli.name)}`);
    if (hint) cli.note(`${dim("Hint:")} ${cli.spell(hint)}`);
  };
  if (error instanceof CommandError) {
    say(error.message, error.hint);
    return error.exitCode;
  }
  if (error instanceof CommanderError) {
    const isHelp = error.exitCode === 0 || error.code === "commander.help";
    if (isHelp) return ExitCode.success;
    const [message = "", ...suggestion] = error.message.replace(/^error: /, "").split("\n");
    const dashed = /^unknown option '(-.*)'$/.exec(message);
    const [first = ""] = cli.argv;
    const meant = message === `unknown command '${first}'` && commandsByHabit.get(first);
    const hint = meant ? `Did you mean ${meant}?` : suggestion.join(" ").replace(/^\(|\)$/g, "");
    const aboutDash = "a key or value that begins with '-' goes after '--'";
    const aboutCommand = dashed && hintForCommand(cli.argv, dashed[1] as string);
    say(
      message,
      aboutCommand || hint || (dashed ? aboutDash : "`portal --help` lists all commands"),
    );
    return ExitCode.error;
  }
  say(error instanceof Error ? (error.stack ?? error.message) : String(error));
  return ExitCode.error;
}

/** An unknown flag behind a worker's name and a further word is most likely one of the worker's own command. */
function hintForCommand(argv: readonly string[], flag: string): string | undefined {
  const [group, action = ""] = argv.slice(Math.max(0, argv.indexOf("worker")));
  if (group !== "worker" || !["create", "exec"].includes(action) || argv.includes("--")) return;
  const words = argv.slice(argv.indexOf("worker") + 2, argv.indexOf(flag));
  // A word right behind a flag may be its value.
  const bare = words.filter((word, at) => !word.startsWith("-") && !words[at - 1]?.startsWith("-"));
  if (bare.length < 2) return;
  return `the command and its flags go after '--': \`portal worker ${action} NAME -- COMMAND ${flag}\``;
}
