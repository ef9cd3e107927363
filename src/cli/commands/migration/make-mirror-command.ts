// Defines `portal make-mirror`, which continuously copies keys from one cluster to another.

import { type Command, Option } from "commander";
import type { MirrorFlags } from "../../mirror/mirror-run.ts";
import { integerOption } from "../../text/parse-number.ts";
import { type Cli, clientCommand } from "../command-run.ts";
import { addAccessFlags } from "./second-cluster.ts";

export function makeMirrorCommand(cli: Cli, program: Command): Command {
  const command = clientCommand<MirrorFlags>(
    cli,
    program,
    {
      usage: "make-mirror <destination>",
      summary: "Copy keys to another cluster and keep them up to date",
      details: [
        "Copies what is there, then every change as it happens, until interrupted; goes on after either side was out of",
        "reach. Every 30 s it prints how many changes it has copied. Leases are not copied: `portal migrate` does.",
      ].join(" "),
      examples: [
        "portal make-mirror 10.0.0.9:2379 --prefix config/",
        "portal make-mirror 10.0.0.9:2379 --prefix config/ --dest-prefix site-a/config/",
        "portal make-mirror https://10.0.0.9:2379 --dest-cacert ca.pem --dest-user mirror",
      ],
    },
    async (run, words, flags) =>
      (await import("../../mirror/mirror-run.ts")).makeMirror(run, words, flags),
  )
    .option("--prefix <prefix>", "only keys that begin with it", "")
    .option("--dest-prefix <prefix>", "what they begin with there; default: the same")
    .option("--no-dest-prefix", "they lose the prefix there")
    .addOption(
      new Option("--rev <revision>", "only changes from this revision on, without what is there")
        .argParser(integerOption("rev"))
        .default(0),
    )
    .addOption(
      new Option("--max-txn-ops <number>", "keys in one transaction at the destination")
        .argParser(integerOption("max-txn-ops"))
        .default(128),
    )
    // This flag is accepted for etcdctl compatibility and ignored. A certificate or an https:// URL
    // enables TLS.
    .addOption(new Option("--dest-insecure-transport").hideHelp());
  return addAccessFlags(command, "dest", "destination");
}
