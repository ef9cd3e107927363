// Generates docs/reference/commands.md from the commander tree and the proxies' flag tables.
import { Cli } from "../../dist/src/cli/commands/command-run.js";
import { mainCommand } from "../../dist/src/cli/main-command.js";
import { gatewayFlags } from "../../dist/src/cli/server/gateway-command.js";
import { grpcProxyFlags } from "../../dist/src/cli/server/grpc-proxy-flags.js";
import { statefulSetFlags } from "../../dist/src/cli/server/statefulset-command.js";
import { code, prose, sentence, table } from "./markdown.mjs";

/** These commands parse their own command lines, so the tree has only placeholders for them. */
const ownFlags = {
  "portal grpc-proxy": grpcProxyFlags,
  "portal gateway": gatewayFlags,
  "portal statefulset": statefulSetFlags,
};

export async function blocks() {
  const program = await mainCommand(new Cli({ env: {}, stdout: {}, stderr: {} }, []));
  const commands = subcommandsOf(program);
  return [
    "# Commands",
    "This page lists every command and option of `portal`. Run `portal COMMAND --help` for examples, or see [the command line guide](../clients/command-line.md).",
    commands.map((command) => `[${command.name()}](#portal-${command.name()})`).join(" · "),
    "## Global options",
    "Every client command accepts these options at any position. Each also has two environment variables, such as `PORTAL_ENDPOINTS` and\n`ETCDCTL_ENDPOINTS`. An option overrides the first variable, which overrides the second.",
    ...optionTable(program),
    ...commands.flatMap((command) => section(command, ["portal"])),
  ];
}

function section(command, parents) {
  const words = [...parents, command.name()];
  const path = words.join(" ");
  const children = subcommandsOf(command);
  const aliases = command.aliases().map((alias) => `Alias: ${code(alias)}.`);
  const usage = children.length > 0 ? [] : [`${code(`${path} ${command.usage()}`.trim())}<br>`];
  return [
    `${"#".repeat(words.length)} ${path}`,
    [...usage, descriptionOf(command, path), ...aliases].join("\n"),
    ...(path in ownFlags ? flagTable(ownFlags[path]) : optionTable(command)),
    ...children.flatMap((child) => section(child, words)),
  ];
}

function descriptionOf(command, path) {
  const [summary, description] = [command.summary(), command.description()];
  if (path === "portal server") return `${sentence(summary)} See [Server flags](flags.md).`;
  const text = path in ownFlags ? summary : description || summary;
  return text.split("\n\n").map(sentence).join(" ");
}

function subcommandsOf(command) {
  const visible = command.createHelp().visibleCommands(command);
  return command.commands.filter((child) => visible.includes(child));
}

/** Subcommands hide the global options, so those appear only once. */
function optionTable(command) {
  const help = command.createHelp();
  const argumentRows = command.registeredArguments
    .filter((argument) => argument.description !== "")
    .map((argument) => [code(argument.name()), prose(help.argumentDescription(argument))]);
  const optionRows = command.options
    .filter((option) => !option.hidden)
    .map((option) => [code(option.flags), prose(help.optionDescription(option))]);
  const rows = [...argumentRows, ...optionRows];
  const heading = argumentRows.length > 0 ? "Argument or option" : "Option";
  return rows.length === 0 ? [] : [table([heading, "Description"], rows)];
}

function flagTable(flags) {
  const rows = Object.values(flags).map(({ name, defaultText, help }) => [
    code(`--${name}`),
    code(defaultText),
    prose(help),
  ]);
  return [table(["Flag", "Default", "Description"], rows)];
}
