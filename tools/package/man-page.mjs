// Generates the portal(1) man page from the command tree and the server's flag table, so that it
// always matches --help.
import { Cli } from "../../dist/src/cli/context/command-run.js";
import { portalVersion } from "../../dist/src/cli/context/versions.js";
import { mainCommand } from "../../dist/src/cli/main-command.js";
import { flagGroups } from "../../dist/src/store/config/flags/flag-table.js";

export async function manPage() {
  const program = await mainCommand(new Cli({ env: {}, stdout: {}, stderr: {} }, []));
  return [
    `.TH PORTAL 1 "" "Portal ${portalVersion}" "User Commands"`,
    ".nh\n.ad l",
    ".SH NAME",
    "portal \\- a replicated key-value store with the etcd v3 API that also runs apps",
    ".SH SYNOPSIS",
    `.B portal\n${text(program.usage())}\n.br\n.B etcd\n[server flags]`,
    ".SH DESCRIPTION",
    text("A single program provides the server, its client, the scheduler and the dashboard."),
    text("When invoked as etcd, it runs the server with etcd's defaults and log format."),
    text("`portal <command> --help` has examples for each command."),
    ".SH GLOBAL OPTIONS",
    ...optionsOf(program),
    ".SH COMMANDS",
    ...program.commands.flatMap((command) => sectionsOf(command, "portal")),
    ".SH SERVER FLAGS",
    ...Object.values(flagGroups).flatMap(({ title, flags }) => [
      `.SS ${text(title)}`,
      ...Object.values(flags).map(flagItem),
    ]),
    ".SH ENVIRONMENT",
    item("PORTAL_*, ETCDCTL_*", "Every global option: PORTAL_ENDPOINTS for --endpoints."),
    item("ETCD_*", "Every server flag: ETCD_DATA_DIR for --data-dir."),
    ".SH FILES",
    item("./portal-data", "The default data directory of `portal server`."),
    item("~/.config/portal/token", "The deploy token that `portal login` saves."),
    item(
      "~/.cache/portal",
      "The compile cache, which speeds up startup. It can be deleted at any time.",
    ),
    "",
  ].join("\n");
}

function sectionsOf(command, parent) {
  const path = `${parent} ${command.name()}`;
  const [summary, description] = [command.summary(), command.description()];
  return [
    `.SS ${text(`${path} ${command.usage()}`)}`,
    text(description.startsWith(summary) ? description : `${summary}\n\n${description}`),
    ...argumentsOf(command),
    ...optionsOf(command),
    ...command.commands.flatMap((child) => sectionsOf(child, path)),
  ];
}

function argumentsOf(command) {
  const shown = command.createHelp().visibleArguments(command);
  return shown.map((argument) => item(argument.name(), argument.description));
}

function optionsOf(command) {
  const help = command.createHelp();
  const shown = command.options.filter((option) => !option.hidden);
  return shown.map((option) => item(option.flags, help.optionDescription(option)));
}

function flagItem({ name, defaultText, help }) {
  return item(`--${name} '${defaultText}'`, help);
}

function item(term, meaning) {
  return `.TP\n\\fB${text(term)}\\fR\n${text(meaning)}`;
}

/**
 * Escapes text for roff, so that no line is parsed as a request and text copied from the page is
 * plain ASCII.
 */
function text(plain) {
  const names = { "\\": "\\e", "-": "\\-", "'": "\\(aq", '"': "\\(dq", "`": "\\(ga", "~": "\\(ti" };
  return plain
    .replace(/[\\'"`~-]/g, (sign) => names[sign])
    .replace(/^\./gm, "\\&.")
    .replace(/\n\n+/g, "\n.PP\n");
}
