// Generates docs/reference/flags.md from the server's flag table.
import { flagGroups, portalOnlyFlags } from "../../dist/src/store/config/flags/flag-table.js";
import { obsoleteFlags } from "../../dist/src/store/config/flags/ignored-flags.js";
import { legacyFlags } from "../../dist/src/store/config/flags/legacy-flags.js";
import { defaultDataDirs } from "../../dist/src/store/config/flags/server-flags.js";
import { environmentName } from "../../dist/src/store/config/sources/arguments.js";
import { code, prose, table } from "./markdown.mjs";

const introduction = `This page lists the flags of \`portal server\` and \`bin/etcd\`. You can also set each flag with the environment variable
below its name, or with a key in the YAML file of \`--config-file\` (\`ETCD_CONFIG_FILE\`). [That file](configuration.md#configuration-files) replaces
etcd's flags and variables. These exist only in Portal, and apply beside a file that does not set them:
${[...portalOnlyFlags].map((name) => `\`--${name}\``).join(", ")}.`;

export function blocks() {
  const legacyRows = Object.entries(legacyFlags).map(([name, flag]) => [
    code(`--${name}`),
    legacyEffect(flag),
  ]);
  return [
    "# Server flags",
    introduction,
    ...Object.values(flagGroups).flatMap((group) => [
      `## ${group.title}`,
      table(
        ["Flag", "Default", group === flagGroups.ignored ? "Meaning in etcd" : "Description"],
        Object.values(group.flags).map(flagRow),
      ),
    ]),
    "## Legacy flags",
    "These flags of etcd 3.3 to 3.6 are accepted with a warning. Every current flag is also accepted with the prefix `experimental-`.",
    table(["Flag", "Effect"], legacyRows),
    `These flags of etcd 2 take no value and are ignored: ${[...obsoleteFlags].map((name) => code(`--${name}`)).join(", ")}.`,
  ];
}

export function problems() {
  return Object.values(flagGroups)
    .flatMap((group) => Object.values(group.flags))
    .filter(({ help }) => !help?.trim())
    .map(({ name }) => `The server flag --${name} has no description. Add one.`);
}

function flagRow({ name, defaultText, help }) {
  const shownDefault =
    name === "data-dir"
      ? `${code(defaultDataDirs.portal())}, or ${code(defaultDataDirs.etcd("NAME"))} for \`bin/etcd\``
      : code(defaultText);
  return [`${code(`--${name}`)}<br>${code(environmentName(name))}`, shownDefault, prose(help)];
}

function legacyEffect({ kind, successor, migrationHint }) {
  if (migrationHint !== undefined) return `Refused on the command line. ${migrationHint("on")}`;
  if (successor === undefined) return "Ignored.";
  const [name, value] = successor("true");
  return `Same as ${code(kind === "boolean" ? `--${name}=${value}` : `--${name}`)}.`;
}
