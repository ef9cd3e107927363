// Defines `portal txn`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Operation } from "../../../client/kv/operation.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { type TxnStep, txnView } from "../../output/kv-views.ts";
import { readLines } from "../../terminal/cli-io.ts";
import type { ParsedStep } from "./txn-syntax.ts";

interface TxnFlags {
  readonly interactive?: boolean;
}

export function txnCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "txn",
    summary: "Run several requests in one atomic transaction",
    details: [
      "Reads three sections from standard input, separated by empty lines: the comparisons,",
      "the requests to run if all comparisons succeed, and the requests to run otherwise.",
      "A comparison tests a key's version, create, mod, value or lease with =, !=, > or <.",
      "A request is a put, get or del with its usual flags.",
    ].join(" "),
    examples: [
      "portal txn --interactive",
      'printf \'create("lock") = "0"\\n\\nput lock me\\n\\nget lock\\n\' | portal txn',
    ],
    action: txn,
  }).option("-i, --interactive", "prompt for each section");
}

async function txn(run: CommandRun, args: string[], flags: TxnFlags): Promise<void> {
  if (args.length > 0) throw new UsageError("txn command does not accept argument");
  const lines = readLines(run.cli.io.stdin);
  const section = async <Item>(title: string, parse: (line: string) => Item) => {
    if (flags.interactive) await run.cli.print(`${title}\n`);
    return readSection(lines, parse);
  };
  const { parseCondition, parseStep } = await import("./txn-syntax.ts");
  const conditions = await section("compares:", parseCondition);
  const success = await section("success requests (get, put, del):", parseStep);
  const failure = await section("failure requests (get, put, del):", parseStep);
  await run.printResult(async (client) => {
    const result = await client
      .txn()
      .when(...conditions)
      .do(...operations(success))
      .otherwise(...operations(failure))
      .commit(run.callOptions);
    const parsed = result.succeeded ? success : failure;
    const steps = parsed.map(({ kind }, index) => ({ kind, result: result.results[index] }));
    return txnView({
      header: result.header,
      succeeded: result.succeeded,
      steps: steps as TxnStep[],
    });
  });
}

/** Parses lines up to the next empty line or the end of the input. */
async function readSection<Item>(
  lines: AsyncGenerator<string, void>,
  parse: (line: string) => Item,
): Promise<Item[]> {
  const items: Item[] = [];
  for (;;) {
    const next = await lines.next();
    const line = next.done ? "" : next.value.trim();
    if (line === "") return items;
    items.push(parse(line));
  }
}

function operations(steps: readonly ParsedStep[]): Operation<unknown>[] {
  return steps.map((step) => step.operation);
}
