// Describes the commands of `portal` as plain data, from the same sources as their help.
import { Cli } from "../../dist/src/cli/context/command-run.js";
import { mainCommand } from "../../dist/src/cli/main-command.js";
import { gatewayHelp } from "../../dist/src/cli/server/gateway-command.js";
import { grpcProxyHelp } from "../../dist/src/cli/server/grpc-proxy-command.js";
import { serverHelp } from "../../dist/src/cli/server/server-help.js";
import { statefulSetHelp } from "../../dist/src/cli/server/statefulset-command.js";

/** These commands parse their own command lines, so commander has only placeholders for them. */
const servingHelps = {
  "portal server": serverHelp,
  "portal grpc-proxy": grpcProxyHelp,
  "portal gateway": gatewayHelp,
  "portal statefulset": statefulSetHelp,
};

/** Returns the description of `portal` itself, whose `children` are the top-level commands. */
export async function commandTree() {
  const program = await mainCommand(new Cli({ env: {}, stdout: {}, stderr: {} }, []));
  return describe(program, "portal", new Set(program.options.map(({ flags }) => flags)));
}

/** Returns a command and all commands below it, in the order of the help. */
export function withDescendants(command) {
  return [command, ...command.children.flatMap(withDescendants)];
}

function describe(command, path, globalFlags) {
  const help = command.createHelp();
  return {
    path,
    heading: command.helpGroup(),
    summary: help.subcommandDescription(command),
    aliases: command.aliases(),
    usages: [`${path} ${command.usage()}`],
    paragraphs: command.description().split("\n\n"),
    arguments: argumentsOf(command, help),
    // Every subcommand has a hidden copy of each global option.
    options: command.options
      .filter(({ hidden, flags }) => !(hidden && globalFlags.has(flags)))
      .map(describeOption),
    examples: examplesOf(command),
    children: help
      .visibleCommands(command)
      .map((child) => describe(child, `${path} ${child.name()}`, globalFlags)),
    ...(path in servingHelps && describeServing(servingHelps[path])),
  };
}

/** Takes the names from the usage line, so that an argument without a description is listed too. */
function argumentsOf(command, help) {
  const usage = command.usage().replace(/\[(global )?options\]|--[\w-]+ <\w+>/g, "");
  if (command.commands.length > 0 && usage.trim() === "<command>") return [];
  const described = help.visibleArguments(command);
  return (usage.match(/\w[\w|=-]*(\[[=:]\w+\])?/g) ?? []).map((name) => ({
    name,
    description: described.find((argument) => argument.name() === name)?.description ?? "",
  }));
}

/** A default that commander does not apply itself is written at the end of the description. */
function describeOption(option) {
  const [, description, written] = /^(.*?)(?: ?\(default: (.*)\))?$/s.exec(option.description);
  return {
    name: option.flags,
    heading: option.hidden
      ? "Compatibility options, which the help omits:"
      : (option.helpGroupHeading ?? "Options:"),
    description,
    defaultText: String(written ?? option.defaultValueDescription ?? option.defaultValue ?? ""),
    choices: option.argChoices,
  };
}

function describeServing({ flags = {}, ...texts }) {
  const options = Object.values(flags).map(({ name, kind, defaultText, help }) => ({
    name: kind === "boolean" ? `--${name}` : `--${name} <${kind}>`,
    heading: "Options:",
    description: help,
    defaultText,
  }));
  return { ...texts, arguments: [], options };
}

function examplesOf(command) {
  let text = "";
  command
    .configureOutput({
      writeOut: (part) => {
        text += part;
      },
    })
    .outputHelp();
  return text.match(/(?<=^ {2}\$ )(.*\\\n)*.*/gm) ?? [];
}
