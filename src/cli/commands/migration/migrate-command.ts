// Defines `portal migrate`, which copies a live etcd cluster to Portal, or the reverse, until the
// clients cut over.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { addAccessFlags } from "../../mirror/second-cluster.ts";

export function migrateCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "migrate --from <list>",
    summary: "Migrate a live cluster from etcd to Portal, or back",
    details: [
      "Copies all keys with their values and leases, then follows every change. Once the destination has caught up, stop the clients that write, then type c and press Enter to cut over. The command waits for the last change and verifies that both sides hold the same data before it reports success. The source is never modified.",
      "Leases keep their IDs, and this command keeps them alive until the cutover. Their holders then have one full TTL to reconnect to the destination.",
      "History is not copied, so revision numbers change. Users and roles are not copied either, because servers do not expose passwords. To keep them, stop the source and use `portal snapshot save` and `portal snapshot restore`.",
    ].join("\n\n"),
    examples: [
      "portal migrate --from http://10.0.0.1:2379 --to http://10.0.0.9:2379",
      "portal migrate --from https://10.0.0.1:2379 --from-cacert ca.pem --from-user root --to 127.0.0.1:2379",
      "portal migrate --from 10.0.0.1:2379 --to 10.0.0.9:2379 --cut-over",
    ],
    load: async () => (await import("../../mirror/migrate-run.ts")).migrate,
  })
    .option("--from <list>", "comma-separated endpoints of the source cluster")
    .option(
      "--to <list>",
      "comma-separated endpoints of the destination cluster (default: --endpoints)",
    )
    .option(
      "--cut-over",
      "cut over automatically once the destination has caught up and writes have stopped",
    )
    .option("--replace", "allow a non-empty destination, whose keys are overwritten or deleted");
  return addAccessFlags(command, "from", "source");
}
