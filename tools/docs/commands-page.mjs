// Generates docs/reference/commands.md from the commander tree and the proxies' flag tables.
import { Cli } from "../../dist/src/cli/context/command-run.js";
import { mainCommand } from "../../dist/src/cli/main-command.js";
import { gatewayFlags } from "../../dist/src/cli/server/gateway-command.js";
import { grpcProxyFlags } from "../../dist/src/cli/server/grpc-proxy-flags.js";
import { statefulSetFlags } from "../../dist/src/cli/server/statefulset-command.js";
import { code, list, prose, sentence, table } from "./markdown.mjs";

/** These commands parse their own command lines, so the tree has only placeholders for them. */
const ownFlags = {
  "portal grpc-proxy": grpcProxyFlags,
  "portal gateway": gatewayFlags,
  "portal statefulset": statefulSetFlags,
};

export async function blocks() {
  const program = await mainCommand(new Cli({ env: {}, stdout: {}, stderr: {} }, []));
  const commands = subcommandsOf(program);
  const groups = commands.filter((command) => subcommandsOf(command).length > 0);
  const single = commands.filter((command) => !groups.includes(command));
  return [
    "# Commands",
    "This page lists every command of `portal` with the names of its options. `portal COMMAND --help` explains them and has examples. The\noptions of `portal server` are [the server flags](flags.md).",
    "## Global options",
    "Every client command accepts these options at any position. Each also has two environment variables, such as `PORTAL_ENDPOINTS` and\n`ETCDCTL_ENDPOINTS`. An option overrides the first variable, which overrides the second.",
    optionTable(program),
    "## portal",
    list(single.flatMap((command) => itemsOf(command, []))),
    ...groups.flatMap((group) => [`## portal ${group.name()}`, list(itemsOf(group, []))]),
  ];
}

/** Returns one list item for a command, or for each of its subcommands. */
function itemsOf(command, parents) {
  const words = [...parents, command.name()];
  const children = subcommandsOf(command);
  if (children.length > 0) return children.flatMap((child) => itemsOf(child, words));
  const flags = ownFlags[`portal ${words.join(" ")}`];
  const options = flags
    ? Object.values(flags).map(({ name }) => `--${name}`)
    : visibleOptionsOf(command).map((option) => option.long);
  const usage = [
    ...words,
    command
      .usage()
      .replace(/ ?\[(?:options|flags)\]/, "")
      .trim(),
  ];
  const [summary] = (command.summary() || command.description()).split("\n\n");
  const names = options.map(code).join(", ");
  return [`${code(usage.join(" ").trim())}: ${sentence(summary)} ${names}`.trim()];
}

function subcommandsOf(command) {
  const visible = command.createHelp().visibleCommands(command);
  return command.commands.filter((child) => visible.includes(child));
}

function visibleOptionsOf(command) {
  return command.options.filter((option) => !option.hidden);
}

function optionTable(command) {
  const help = command.createHelp();
  const rows = visibleOptionsOf(command).map((option) => [
    code(option.flags),
    prose(help.optionDescription(option)),
  ]);
  return table(["Option", "Description"], rows);
}
