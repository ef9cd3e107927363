// Defines `portal check perf` and `datascale`, which load-test a cluster. `portal perf` is an alias
// of `check perf`.

import type { Command } from "commander";
import type { CheckFlags } from "../../check/check-load.ts";
import { type Cli, clientCommand, commandGroup } from "../command-run.ts";

export function checkCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "check",
    summary: "Try whether the cluster bears a load",
    examples: ["portal check perf", "portal check datascale --load m"],
  });
  perfCommand(cli, group, "portal check perf");
  const datascale = clientCommand<CheckFlags>(
    cli,
    group,
    {
      usage: "datascale",
      summary: "Write many keys, and say how much memory they take at the first endpoint",
      details:
        "Pairs of 1 KiB. s: 10,000 of 50 clients, m: 100,000 of 200, l: 1,000,000 of 500, xl: 3,000,000 of 1,000.",
      examples: ["portal check datascale", "portal check datascale --load m"],
    },
    async (run, words, flags) =>
      (await import("../../check/check-datascale.ts")).checkDatascale(run, words, flags),
  );
  withLoadFlags(datascale, "/etcdctl-check-datascale/");
  return group;
}

/** Adds the `perf` command to `parent`. `name` is the full command name, for the examples. */
export function perfCommand(cli: Cli, parent: Command, name: string): Command {
  const perf = clientCommand<CheckFlags>(
    cli,
    parent,
    {
      usage: "perf",
      summary: "Write for a minute at a given rate, and judge how it went",
      details: [
        "Values of 1 KiB. s: 150 writes/s of 50 clients, m: 1,000 of 200, l: 8,000 of 500, xl: 15,000 of 1,000.",
        "Fails when there are errors, when less than nine tenths of the rate is reached, when a write took longer than",
        "500 ms, or when times vary too much. The cluster serves others meanwhile; its keys are deleted afterwards.",
      ].join(" "),
      examples: [name, `${name} --load m --auto-compact`],
    },
    async (run, words, flags) =>
      (await import("../../check/check-perf.ts")).checkPerf(run, words, flags),
  );
  return withLoadFlags(perf, "/etcdctl-check-perf/").option(
    "--duration <duration>",
    "how long to write",
    "60s",
  );
}

function withLoadFlags(command: Command, prefix: string): Command {
  return command
    .option("--load <size>", "s, m, l or xl", "s")
    .option("--prefix <prefix>", "where its keys go; it must be empty", prefix)
    .option("--auto-compact", "drop the history of its keys afterwards")
    .option("--auto-defrag", "give their space back afterwards");
}
