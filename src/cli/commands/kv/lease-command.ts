// Defines `portal lease` and its subcommands.

import type { Command } from "commander";
import { hasReason, LeaseLostError } from "../../../client/errors.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
  singleArgument,
} from "../../context/command-run.ts";
import {
  leaseGrantedView,
  leaseListView,
  leaseRenewedView,
  leaseTimeToLiveView,
} from "../../output/lease-views.ts";
import { doneView, leaseHex } from "../../output/view.ts";
import { parseHexId, parseInteger } from "../../text/parse-number.ts";

const idHelp = "hexadecimal ID, which `portal lease grant` prints";

export function leaseCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "lease",
    summary: "Manage leases, which delete their keys when they expire",
    examples: ["portal lease grant 60", "portal lease list"],
  });
  clientCommand(cli, group, {
    usage: "grant <ttl-seconds>",
    arguments: { "ttl-seconds": "time after which the lease expires unless it is renewed" },
    summary: "Create a lease",
    examples: ["portal lease grant 60"],
    action: grant,
  });
  clientCommand(cli, group, {
    usage: "revoke <lease-id>",
    arguments: { "lease-id": idHelp },
    summary: "Revoke a lease and delete its keys",
    examples: ["portal lease revoke 694d5765fc71500b"],
    action: revoke,
  });
  clientCommand(cli, group, {
    usage: "timetolive <lease-id>",
    arguments: { "lease-id": idHelp },
    summary: "Show a lease's remaining TTL",
    examples: ["portal lease timetolive 694d5765fc71500b --keys"],
    action: timeToLive,
  }).option("--keys", "also list the keys attached to the lease");
  clientCommand(cli, group, {
    usage: "keep-alive <lease-id>",
    arguments: { "lease-id": idHelp },
    summary: "Renew a lease until interrupted",
    examples: [
      "portal lease keep-alive 694d5765fc71500b",
      "portal lease keep-alive --once 694d5765fc71500b",
    ],
    action: keepAlive,
  }).option("--once", "renew the lease once and exit");
  clientCommand(cli, group, {
    usage: "list",
    summary: "List all leases",
    examples: ["portal lease list"],
    aliases: ["ls"],
    action: list,
  });
  return group;
}

async function grant(run: CommandRun, args: string[]): Promise<void> {
  const ttlSeconds = parseInteger(
    "TTL",
    singleArgument(args, "lease grant command needs TTL argument", "pass the TTL in seconds"),
  );
  await run.printResult(async (client) => {
    const lease = await client.leases.grant({
      ttlMs: ttlSeconds * 1000,
      keepAlive: false,
      ...run.callOptions,
    });
    return leaseGrantedView(lease);
  });
}

async function revoke(run: CommandRun, args: string[]): Promise<void> {
  const id = leaseId(args, "lease revoke command needs 1 argument");
  await run.printResult(async (client) => {
    const header = await client.leases.revoke(id, run.callOptions);
    return doneView(header, `lease ${leaseHex(id)} revoked`);
  });
}

async function timeToLive(
  run: CommandRun,
  args: string[],
  flags: { readonly keys?: boolean },
): Promise<void> {
  const id = leaseId(args, "lease timetolive command needs lease ID as argument");
  const keys = flags.keys ?? false;
  await run.printResult(async (client) => {
    const result = await client.leases.timeToLive(id, { keys, ...run.callOptions });
    return leaseTimeToLiveView(result, { keys });
  });
}

async function keepAlive(
  run: CommandRun,
  args: string[],
  flags: { readonly once?: boolean },
): Promise<void> {
  const id = leaseId(args, "lease keep-alive command needs lease ID as argument");
  await run.withClient(async (client) => {
    if (flags.once) {
      const renewal = await client.leases.keepAliveOnce(id, run.callOptions);
      await run.print(leaseRenewedView(renewal));
      return;
    }
    try {
      const lease = await client.leases.keepAlive(id, {
        ...run.callOptions,
        onRenewed: (renewal) => void run.print(leaseRenewedView(renewal)),
      });
      await printLost(run, id, await lease.lost);
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error;
      await printLost(run, id, new LeaseLostError(id, "it expired or was revoked"));
    }
  });
}

async function list(run: CommandRun): Promise<void> {
  await run.printResult(async (client) => leaseListView(await client.leases.list(run.callOptions)));
}

async function printLost(run: CommandRun, id: bigint, error: LeaseLostError): Promise<void> {
  if (run.globals.debug) run.cli.note(`debug: ${error.message}`);
  if (run.globals.writeOut !== "simple" && run.globals.writeOut !== "table") return;
  await run.cli.print(`lease ${leaseHex(id)} expired or revoked.\n`);
}

function leaseId(args: readonly string[], missing: string): bigint {
  return parseHexId("lease ID arg", singleArgument(args, missing, "see `portal lease list`"));
}
