// Defines `portal cluster top`.

import { type Command, Option } from "commander";
import { loadOrders } from "../../../operations/load/load-report.ts";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

export function topCommand(cli: Cli, group: Command): Command {
  return clientCommand(cli, group, {
    usage: "top",
    summary: "Show which callers and key prefixes cause the load",
    details:
      "Adds up the recent calls of all members. WATCH is the number of open watches, and the other columns are per second: calls, writes, bytes in and out, the time that calls took, lease grants and renewals, and refusals. The order `load` ranks a row by its largest share of the calls, bytes or time. In a terminal, the report refreshes until you press q. Otherwise it is printed once.",
    examples: [
      "portal cluster top",
      "portal cluster top --sort watches",
      "portal cluster top --window 1m -w json",
    ],
    load: async () => (await import("../../top/top-run.ts")).runTop,
  })
    .addOption(
      new Option("--sort <order>", "order of the rows").choices(loadOrders).default("load"),
    )
    .option(
      "--limit <rows>",
      "maximum number of callers and of prefixes, or 0 for all",
      integerOption("limit"),
      10,
    )
    .option("--window <duration>", "period to average over, from 1s to 1m", "10s");
}
