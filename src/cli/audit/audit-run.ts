// Runs `portal audit`. Records go to standard output, and all doubts about them to standard error.

import { latin1 } from "../../base/bytes.ts";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import {
  type AuditMatch,
  type AuditQuery,
  AuditSearch,
} from "../../operations/audit/audit-search.ts";
import { Coverage } from "../../operations/audit/coverage.ts";
import { findForeignBackups, findLogs } from "../../operations/audit/log-files.ts";
import { readRecords } from "../../operations/audit/read-records.ts";
import { parseSince } from "../../scheduler/commands/monitoring/log-range.ts";
import { ControlError } from "../../scheduler/shared/model/control-error.ts";
import type { CommandRun } from "../context/command-run.ts";
import { parseKeyText } from "../text/parse-key-text.ts";
import { describeMatch } from "./describe-match.ts";

export async function runAudit(run: CommandRun, paths: string[], flags: AuditQuery): Promise<void> {
  const { cli } = run;
  const query = queryOf(flags);
  if (paths.length === 0) {
    const hint = "name the file of each member's --audit-log, or - for standard input";
    throw new UsageError("audit needs a file", hint);
  }
  const logs = await findLogs(paths.filter((path) => path !== "-"));
  if (paths.includes("-")) logs.push([{ name: "standard input", chunks: cli.io.stdin }]);
  let [hasWarned, hasMatched] = [false, false];
  const warn = (message: string) => {
    hasWarned = true;
    cli.note(`Warning: ${escapeLine(message)}`);
  };
  for (const path of await findForeignBackups(paths))
    warn(`${path} was not read; name it too if it is a backup`);
  const format = (match: AuditMatch) =>
    run.isJson
      ? JSON.stringify({ ...match.record, inferred: match.inferred })
      : describeMatch(match, query);
  const [coverage, search] = [new Coverage(warn), new AuditSearch(query)];
  for await (const records of readRecords(logs, warn, query.key ?? query.prefix)) {
    let lines = "";
    for (const record of records) {
      coverage.add(record);
      const match = search.match(record);
      if (match) lines += `${format(match)}\n`;
    }
    hasMatched ||= lines !== "";
    await cli.print(lines);
  }
  if (coverage.periods.length === 0) {
    throw new OperationError(
      "the input has no audit records",
      "pass the output of a member's --audit-log, without a prefix on its lines (journalctl -o cat)",
    );
  }
  if (search.undecidedRecords > 0)
    warn(`keys that might match are omitted from ${search.undecidedRecords} of the other records`);
  if (hasMatched && !hasWarned) return;
  if (!hasMatched) cli.note("No record matches.");
  cli.note("Each member logs only the calls that it receives. The input covers:");
  for (const period of coverage.periods) cli.note(`  ${escapeLine(period)}`);
}

function queryOf(flags: AuditQuery): AuditQuery {
  const { caller, since } = flags;
  const key = flags.key && latin1(parseKeyText("key", flags.key));
  const prefix = flags.prefix && latin1(parseKeyText("prefix", flags.prefix));
  if (key !== undefined && prefix !== undefined)
    throw new UsageError("--key and --prefix cannot be combined", "pass one of them");
  if (caller === "") throw new UsageError("--caller is empty", "pass a name or an address");
  if (since === undefined) return { key, prefix, caller };
  try {
    return { key, prefix, caller, since: new Date(parseSince(since, Date.now())).toISOString() };
  } catch (error) {
    if (!(error instanceof ControlError)) throw error;
    throw new UsageError(`--since: ${error.message}`, error.hint);
  }
}
