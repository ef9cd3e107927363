// Defines `portal version`.

import type { Command } from "commander";
import { dataFormat } from "../../base/versions.ts";
import type { Cli } from "../context/command-run.ts";
import { apiVersion, portalVersion } from "../context/versions.ts";

export function versionCommand(cli: Cli, program: Command): Command {
  return program
    .command("version")
    .summary("Show the version")
    .description("Show the versions of Portal, its etcd API and its data format")
    .addHelpText("after", "\nExample:\n  $ portal version")
    .action(() =>
      cli.print(
        `portal version: ${portalVersion}\nAPI version: ${apiVersion}\nData format: ${dataFormat}\n`,
      ),
    );
}
