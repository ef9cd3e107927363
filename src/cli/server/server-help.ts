// Generates the output of `portal server --help` and `etcd --help` from the flag table.

import { serverVersion } from "../../base/versions.ts";
import type { Flag } from "../../store/config/flags/flag.ts";
import { flagGroups } from "../../store/config/flags/flag-table.ts";
import { isIgnoredFlag } from "../../store/config/flags/ignored-flags.ts";
import { defaultDataDirs } from "../../store/config/flags/server-flags.ts";
import type { Program } from "../../store/config/server-config.ts";
import { type ServingHelp, wrap } from "../help/serving-help.ts";

export const serverHelp: Omit<ServingHelp, "flags"> = {
  paragraphs: ["Starts one member: a durable key-value store that speaks the etcd v3 API."],
  usages: ["portal server [flags]"],
  examples: [
    "portal server",
    "portal server --data-dir ./data --listen-client-urls http://127.0.0.1:4000",
    "portal server --auto-tls --listen-client-urls https://127.0.0.1:2379",
    "portal server --name m1 --initial-cluster m1=http://10.0.0.1:2380,... \\\n" +
      "      --listen-peer-urls http://10.0.0.1:2380 \\\n" +
      "      --initial-advertise-peer-urls http://10.0.0.1:2380",
  ],
};

/** Returns the output of `etcd --version`. bin/etcd prints the same text without starting Node. */
export function versionText(): string {
  return [
    `etcd Version: ${serverVersion}`,
    "Git SHA: Portal",
    "Go Version: none (Node.js)",
    `Go OS/Arch: ${process.platform}/${process.arch === "x64" ? "amd64" : process.arch}`,
    "",
  ].join("\n");
}

export function usageText(program: Program): string {
  if (program === "portal") return `Usage: ${serverHelp.usages[0]}\n`;
  return [
    "Usage:",
    "",
    "  etcd [flags]                 start a server (Portal, with etcd's flags)",
    "  etcd --version               show the version",
    "  etcd -h | --help             show all flags",
    "  etcd --config-file FILE      read the settings from a file, ignoring etcd's flags and variables",
    "",
  ].join("\n");
}

export function helpText(program: Program): string {
  const command = program === "portal" ? "portal server" : "etcd";
  const head =
    program === "portal"
      ? [
          ...serverHelp.paragraphs,
          "",
          usageText(program),
          "Examples:",
          ...serverHelp.examples.map((example) => `  $ ${example}`),
        ]
      : [usageText(program).trimEnd()];
  return [
    ...head,
    "",
    `The flags match etcd ${serverVersion}. Each can also be set by an environment variable`,
    "(ETCD_DATA_DIR for --data-dir) or by a key in the YAML file of --config-file.",
    "Flags marked * have no effect. They are accepted so that etcd scripts run.",
    ...Object.values(flagGroups).flatMap(({ title, flags }) => [
      "",
      `${title}:`,
      ...Object.values<Flag>(flags).flatMap((flag) => flagLines(program, flag)),
    ]),
    "",
    `  --config-file ''`,
    "    YAML file with the settings. If set, etcd's flags and variables are ignored.",
    "    Those that only Portal has apply, unless the file sets them.",
    "  --version",
    `    Print the etcd version that ${command} is compatible with.`,
    "",
  ].join("\n");
}

function flagLines(program: Program, flag: Flag): string[] {
  const mark = isIgnoredFlag(flag) ? " *" : "";
  const defaultText =
    flag.name === "data-dir" ? defaultDataDirs[program]("${name}") : flag.defaultText;
  return [`  --${flag.name} '${defaultText}'${mark}`, ...wrap(flag.help, "    ")];
}
