// Defines `portal import`.

import { type Command, Option } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

export function importCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "import <file>",
    arguments: { file: "export or settings file to read, or - for standard input" },
    summary: "Create and update keys from a file",
    details: [
      "Reads the output of `portal export`, `etcdctl get --prefix -w json` or `consul kv export`. It validates the whole file and compares it with the store before it writes, and it never deletes a key. On a terminal, it asks before it changes existing keys.",
      "It also reads settings from a plain JSON, YAML or .env file. Nested names are joined with '/', a list becomes one JSON value, and values keep their written text.",
      "A key that changes after the comparison is left alone and reported. A large import takes several transactions. If it stops, it reports which keys were written, and you can run it again.",
    ].join("\n\n"),
    examples: [
      "portal import config.json --dry-run",
      "portal import config.json --dest-prefix staging/config/",
      "portal import settings.yaml --dest-prefix config/shop/",
      "consul kv export app/ | portal import -",
    ],
    load: async () => (await import("../../key-files/import-run.ts")).runImport,
  })
    .addOption(
      new Option(
        "--format <format>",
        "read plain settings in this format, whatever the file's name",
      ).choices(["json", "yaml", "env"]),
    )
    .option("--dry-run", "list the keys that would be created or changed, and write nothing")
    .option("--prefix <prefix>", "import only the keys with this prefix")
    .option(
      "--dest-prefix <prefix>",
      "store the keys under this prefix, in place of --prefix or the exported prefix",
    )
    .option("--keep-existing", "only create keys, and leave existing ones alone")
    .option("--include-leased", "import keys that had a lease, as permanent keys")
    .option(
      "--unchanged-since <revision>",
      "leave keys alone that were written after this revision, which --dry-run prints",
      integerOption("unchanged-since"),
    )
    .option("--show-secrets", "show the values that workers use as secrets in the preview")
    .option("-y, --yes", "change existing keys without asking");
}
