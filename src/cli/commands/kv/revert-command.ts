// Defines `portal revert`.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";

export function revertCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "revert [revision...]",
    arguments: { revision: "revision to undo, or a range such as 42-45; omit it with --to" },
    summary: "Undo a revision, or return keys to an earlier state",
    details: [
      "Undoes the changes of a revision, and leaves keys alone that have changed since. With --to, it returns a prefix to its state at that revision instead, or with --deleted-only just the keys that are now missing. If the revision has been compacted, --from reads it from backups.",
      "It shows its plan and asks first. It makes ordinary writes while the cluster runs, and never overwrites a change that was made after the plan. A key that had a lease returns only with that lease. If a run is interrupted, run it again.",
    ].join("\n\n"),
    examples: [
      "portal revert 4711",
      "portal revert --prefix app/ --to 4700 --dry-run",
      "portal revert --prefix app/ --to 2026-11-21T10:30:00Z --deleted-only --from ./backups",
    ],
    load: async () => (await import("../../revert/revert-run.ts")).runRevert,
  })
    .option("--prefix <prefix>", "revert only the keys with this prefix; '' selects all keys")
    .option("--only-key <key>", "revert only this key")
    .option(
      "--to <revision|time>",
      "state to return to; a time selects the last backup before it (default with --from: the latest backup)",
    )
    .option("--deleted-only", "bring back missing keys, and leave all existing ones alone")
    .option(
      "--from <dir|s3-url|file>",
      "read the earlier state from a snapshot or from backups; repeat it for several files",
      (path: string, paths: readonly string[] = []) => [...paths, path],
    )
    .option("--chain <full-backup>", "use only this full backup and its increments")
    .option("--other-cluster", "accept backups of another cluster, as after a restore")
    .option(
      "--one-by-one",
      "give each key its own revision, as Kubernetes needs (always so under /registry/)",
    )
    .option("--temp-dir <dir>", "directory for large plans and for downloads from S3")
    .option("--dry-run", "list every key of the plan, and write nothing")
    .option("--show-secrets", "show values that are, or look like, secrets in the plan")
    .option("-y, --yes", "write without asking, which a script must pass");
}
