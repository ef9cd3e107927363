// Defines `portal check perf` and `datascale`, which load-test a cluster. `portal perf` is an alias
// of `check perf`.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";

export function checkCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "check",
    summary: "Load-test the cluster",
    examples: ["portal check perf", "portal check datascale --load m"],
  });
  perfCommand(cli, group, "portal check perf");
  const datascale = clientCommand(cli, group, {
    usage: "datascale",
    summary: "Write many keys and report the memory that they use on the first endpoint",
    details:
      "Writes 1 KiB key-value pairs. --load s writes 10,000 pairs from 50 clients, m 100,000 from 200, l 1,000,000 from 500, and xl 3,000,000 from 1,000.",
    examples: ["portal check datascale", "portal check datascale --load m"],
    load: async () => (await import("./check-run.ts")).checkDatascale,
  });
  withLoadFlags(datascale, "/etcdctl-check-datascale/");
  return group;
}

/** Adds the `perf` command to `parent`. `name` is the full command name, for the examples. */
export function perfCommand(cli: Cli, parent: Command, name = "portal perf"): Command {
  const perf = clientCommand(cli, parent, {
    usage: "perf",
    summary: "Write at a fixed rate and check throughput and latency",
    details: [
      "Writes 1 KiB values. --load s issues 150 writes/s from 50 clients, m 1,000 from 200, l 8,000 from 500, and xl 15,000 from 1,000.",
      "The check fails if a write fails or takes longer than 500 ms, if throughput is below 90% of the target, or if the standard deviation",
      "of the latency exceeds 100 ms. The cluster keeps serving other clients, and the test keys are deleted afterwards.",
    ].join(" "),
    examples: [name, `${name} --load m --auto-compact`],
    load: async () => (await import("./check-run.ts")).checkPerf,
  });
  return withLoadFlags(perf, "/etcdctl-check-perf/").option(
    "--duration <duration>",
    "how long to run the check",
    "60s",
  );
}

function withLoadFlags(command: Command, prefix: string): Command {
  return command
    .option("--load <size>", "workload size: s, m, l or xl", "s")
    .option("--prefix <prefix>", "prefix for the test keys; no existing key may have it", prefix)
    .option("--auto-compact", "compact the store's history after the check")
    .option("--auto-defrag", "defragment the endpoints after the check");
}
