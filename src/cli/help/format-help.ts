// Lays out the help of a client command. Commander's own layout puts the options before the
// commands, and gives all lists one column width, so that one long term narrows every description.

import type { Command, Help } from "commander";

interface Row {
  readonly heading: string;
  readonly term: string;
  readonly description: string;
}

/** If any command with its arguments is wider than this, the list shows only the names. */
const maxCommandColumns = 24;
const usageIndent = " ".repeat("Usage: ".length);

/** Returns the usage, description, arguments, commands and options. The caller adds the examples. */
export function formatHelp(command: Command, help: Help): string {
  const width = help.helpWidth ?? 80;
  const words = help.boxWrap(help.commandUsage(command), width - usageIndent.length);
  const usage = `${help.styleTitle("Usage:")} ${words.replaceAll("\n", `\n${usageIndent}`)}\n`;
  const description = `${help.boxWrap(help.commandDescription(command), width)}\n`;
  const argumentRows = help.visibleArguments(command).map((argument) => ({
    heading: "Arguments:",
    term: help.argumentTerm(argument),
    description: help.argumentDescription(argument),
  }));
  const optionRows = help.visibleOptions(command).map((option) => ({
    heading: option.helpGroupHeading ?? (command.parent ? "Options:" : "Global options:"),
    term: help.optionTerm(option),
    description: help.optionDescription(option),
  }));
  return [
    ...(command.parent ? [usage, description] : [description, usage]),
    ...formatRows(argumentRows, help),
    ...formatRows(commandRows(command, help), help),
    ...formatRows(optionRows, help),
  ].join("\n");
}

function commandRows(parent: Command, help: Help): Row[] {
  const commands = help.visibleCommands(parent);
  const showsArguments = commands.every(
    (command) => withArguments(command).length <= maxCommandColumns,
  );
  return commands.map((command) => ({
    heading: command.helpGroup() || "Commands:",
    term: showsArguments ? withArguments(command) : command.name(),
    description: help.subcommandDescription(command),
  }));
}

function withArguments(command: Command): string {
  return `${command.name()} ${command.usage().replace(/^\[options\] ?/, "")}`.trim();
}

/** Returns one list for each heading, in the order of first appearance. */
function formatRows(rows: readonly Row[], help: Help): string[] {
  const termWidth = Math.max(...rows.map(({ term }) => term.length));
  return [...new Set(rows.map(({ heading }) => heading))].flatMap((heading) => {
    const items = rows
      .filter((row) => row.heading === heading)
      .map(({ term, description }) => help.formatItem(term, termWidth, description, help));
    return help.formatItemList(heading, items, help);
  });
}
