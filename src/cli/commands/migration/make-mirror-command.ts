// Defines `portal make-mirror`, which continuously copies keys from one cluster to another.

import { type Command, Option } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { addAccessFlags } from "../../mirror/second-cluster.ts";
import { integerOption } from "../../text/parse-number.ts";

export function makeMirrorCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "make-mirror <destination>",
    arguments: {
      destination:
        "comma-separated endpoints of the cluster to copy to; --endpoints names the source",
    },
    summary: "Copy keys to another cluster and keep them up to date",
    details: [
      "Copies the existing keys and then every change, until interrupted. Resumes automatically after an outage on either side.",
      "Prints the number of copied changes every 30 seconds. Leases are not copied; use `portal migrate` for that.",
    ].join(" "),
    examples: [
      "portal make-mirror 10.0.0.9:2379 --prefix config/",
      "portal make-mirror 10.0.0.9:2379 --prefix config/ --dest-prefix site-a/config/",
      "portal make-mirror https://10.0.0.9:2379 --dest-cacert ca.pem --dest-user mirror",
    ],
    load: async () => (await import("../../mirror/mirror-run.ts")).makeMirror,
  })
    .option("--prefix <prefix>", "copy only keys with this prefix", "")
    .option("--dest-prefix <prefix>", "replace --prefix with this prefix at the destination")
    .option("--no-dest-prefix", "strip --prefix from the keys at the destination")
    .option(
      "--rev <revision>",
      "skip the initial copy and mirror the changes from this revision on",
      integerOption("rev"),
      0,
    )
    .option(
      "--max-txn-ops <number>",
      "maximum operations per transaction at the destination",
      integerOption("max-txn-ops"),
      128,
    )
    .addOption(
      new Option(
        "--dest-insecure-transport",
        "use TLS only for an https destination or with a TLS flag (default: true)",
      ).hideHelp(),
    )
    .option("--no-dest-insecure-transport", "always use TLS for the destination");
  return addAccessFlags(command, "dest", "destination");
}
