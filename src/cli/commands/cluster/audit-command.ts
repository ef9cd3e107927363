// Defines `portal audit`.

import type { Command } from "commander";
import { assert } from "../../../base/assert.ts";
import { type Cli, clientCommand } from "../../context/command-run.ts";

export function auditCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "audit <file>...",
    arguments: { file: "a member's audit log, or - for standard input" },
    summary: "Search audit logs for the caller that changed a key",
    details:
      "Reads the files of --audit-log with their rotated backups, and needs no connection. Pass the file of every member, because each logs only the calls that it receives. Warns if records are missing.",
    examples: [
      "portal audit audit.log --key config/db",
      "portal audit m1/audit.log m2/audit.log m3/audit.log --prefix jobs/ --since 2h",
      "portal audit audit.log --caller alice -w json",
    ],
    load: async () => (await import("../../audit/audit-run.ts")).runAudit,
  });
  // Every command has the global --key for TLS. This one never connects, so it redefines the flag.
  const key = command.options.find(({ long }) => long === "--key");
  assert(key !== undefined, "--key is a global flag");
  key.flags = "--key <key>";
  key.description = "only records of this key, including ranges and leases that cover it";
  key.hideHelp(false);
  return command
    .option("--prefix <prefix>", "like --key, for all keys with this prefix")
    .option("--caller <name>", "only calls of this user, token id, address or client library")
    .option("--since <time>", "only records since an age (10m, 2d) or a time (2026-01-31T08:00)");
}
