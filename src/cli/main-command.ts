// Builds the command tree of `portal`. Each command's module is loaded on demand.

import { Command } from "commander";
import { installation } from "../io/installation.ts";
import { commandTable } from "./command-table.ts";
import type { Cli } from "./context/command-run.ts";
import { addGlobalFlags, commandNameOf } from "./context/global-options.ts";
import { formatHelp } from "./help/format-help.ts";

const aliases = new Map([
  ["delete", "del"],
  ["compaction", "compact"],
]);

/**
 * Builds the tree for `cli.argv`. To start quickly, it loads only the named command. Help,
 * completion and unknown commands load all of them.
 */
export async function mainCommand(cli: Cli): Promise<Command> {
  const { bold, isColorSupported } = cli.colors(cli.io.stdout);
  const write = (text: string) => cli.io.stdout.write(cli.spell(text));
  const width = () => cli.io.stdout.columns ?? 100;
  const program = new Command("portal")
    .description("Portal is a replicated key-value store with the etcd v3 API, and runs your apps.")
    .usage("[global options] <command>")
    .enablePositionalOptions()
    .showSuggestionAfterError(true)
    .helpOption("-h, --help", "show this help")
    .exitOverride()
    .configureOutput({
      writeOut: write,
      getOutHelpWidth: width,
      getOutHasColors: () => isColorSupported,
      // Commander writes here only the help for a group without a subcommand. `runCommandLine`
      // prints all errors.
      writeErr: write,
      getErrHelpWidth: width,
      getErrHasColors: () => isColorSupported,
      outputError: () => {},
    })
    // In a narrow terminal, long option names leave less than commander's default minimum of 40.
    .configureHelp({ formatHelp, minWidthToWrap: 30, styleTitle: bold });
  // Subcommands inherit the settings above when they are created, so register them afterwards.
  const typed = commandNameOf(cli.argv);
  const name = aliases.get(typed) ?? typed;
  const groups = Object.values(commandTable);
  const needsAll =
    name === "completion" || !groups.some(({ commands }) => Object.hasOwn(commands, name));
  for (const { heading, commands } of groups) {
    program.commandsGroup(heading);
    for (const [each, load] of Object.entries(commands)) {
      if (needsAll || each === name) (await load())(cli, program);
    }
  }
  // This command joins the last group.
  program.addHelpCommand(
    new Command("help")
      .description("Show help for a command")
      .argument(
        "[command...]",
        "command to explain, such as `worker deploy` (default: list all commands)",
      )
      .helpOption(false),
  );
  addGlobalFlags(program, { hidden: false });
  return program.addHelpText("after", () => footer(cli));
}

function footer(cli: Cli): string {
  const { bold, dim } = cli.colors(cli.io.stdout);
  return [
    "",
    "The environment can also set these, e.g. PORTAL_ENDPOINTS or ETCDCTL_ENDPOINTS.",
    "",
    bold("Examples:"),
    `  $ portal server                ${dim("# start one member on 127.0.0.1:2379")}`,
    "  $ portal put greeting hello",
    "  $ portal get greeting",
    "  $ portal watch --prefix ''",
    `  $ portal init                  ${dim("# describe this project in portal.yaml")}`,
    "  $ portal deploy",
    "",
    "`portal <command> --help` shows a command's arguments, options and examples.",
    `Manual: ${installation.manualPath() ?? "in the npm package portal-kv, and in Portal's repository"}`,
  ].join("\n");
}
