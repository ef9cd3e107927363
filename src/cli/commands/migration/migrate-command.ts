// Defines `portal migrate`, which copies a live etcd cluster to Portal, or the reverse, until the
// clients cut over.

import type { Command } from "commander";
import type { MigrateFlags } from "../../mirror/migrate-run.ts";
import { type Cli, clientCommand } from "../command-run.ts";
import { addAccessFlags } from "./second-cluster.ts";

export function migrateCommand(cli: Cli, program: Command): Command {
  const command = clientCommand<MigrateFlags>(
    cli,
    program,
    {
      usage: "migrate --from <list>",
      summary: "Move a live etcd to Portal, or back, without stopping it",
      details: [
        "Copies all keys with their values and leases, then every change as it happens. When both are level, stop the clients that write, and type c and Enter to cut over: it waits for the last change, compares both sides key by key, and says that they are the same before it says done. The source is only read.",
        "Leases keep their ids, and are kept alive from here until the cut-over; then their holders have the whole TTL to come over.",
        "Not copied: history (revisions begin anew) and users and roles, whose passwords no server gives out. To keep these, stop the source and use `portal snapshot save` and `portal snapshot restore`.",
      ].join("\n\n"),
      examples: [
        "portal migrate --from http://10.0.0.1:2379 --to http://10.0.0.9:2379",
        "portal migrate --from https://10.0.0.1:2379 --from-cacert ca.pem --from-user root --to 127.0.0.1:2379",
        "portal migrate --from 10.0.0.1:2379 --to 10.0.0.9:2379 --cut-over",
      ],
    },
    async (run, words, flags) =>
      (await import("../../mirror/migrate-run.ts")).migrate(run, words, flags),
  )
    .option("--from <list>", "endpoints of the cluster to copy, separated by commas")
    .option("--to <list>", "endpoints of the cluster to fill; default: --endpoints")
    .option("--cut-over", "cut over as soon as both are level and nothing is written any more")
    .option("--replace", "the destination may hold other keys: they are changed or deleted");
  return addAccessFlags(command, "from", "source");
}
