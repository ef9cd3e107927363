// Implements `portal backup verify`: checks every backup, and prints the chains and the revisions
// that each can restore.

import { basename } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { withBackupErrors } from "../../operations/backup/backup-errors.ts";
import {
  type Backups,
  type Chain,
  chainsOf,
  endRevision,
  isUnconfirmed,
  orphansOf,
} from "../../operations/backup/chain.ts";
import type { StorageFlags } from "../../operations/backup/storages.ts";
import { readAndCheck } from "../../operations/backup/stored-backups.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withSpinner } from "../context/progress-bar.ts";
import { goJson } from "../output/go-json.ts";
import { withStorages } from "./with-storages.ts";

export async function verifyBackups(
  run: CommandRun,
  args: readonly string[],
  flags: StorageFlags,
): Promise<void> {
  if (args.length === 0) {
    throw new UsageError("backup verify needs a backup directory or backup files");
  }
  await withStorages(args, flags, async (storages) => {
    const reading = withBackupErrors(() => readAndCheck(storages, args));
    await report(run, await withSpinner(run.cli, "reading", reading));
  });
}

async function report(run: CommandRun, backups: Backups): Promise<void> {
  const chains = chainsOf(backups);
  const orphans = orphansOf(backups);
  if (run.isJson) {
    await run.cli.print(`${goJson(asJson(chains, orphans, backups))}\n`);
  } else {
    for (const chain of chains) await printChain(run, chain);
    for (const { path, header } of orphans) {
      const after = header.previous?.file ?? `revision ${header.since}`;
      await run.cli.print(`${path}  unusable: its predecessor, ${after}, is missing\n`);
    }
    for (const { error } of backups.damaged) run.cli.note(error.message);
  }
  const problems = orphans.length + backups.damaged.length;
  if (problems > 0) {
    const files = problems === 1 ? "1 file is" : `${problems} files are`;
    throw new OperationError(`${files} unusable, see above`, "take a full backup now");
  }
  if (chains.length === 0) throw new OperationError("no full backup found");
}

async function printChain(run: CommandRun, chain: Chain): Promise<void> {
  const { full, increments } = chain;
  const { green } = run.cli.colors(run.cli.io.stdout);
  const lines = [
    `${green("ok")}  ${full.path}  full, revision ${full.revision}, ${humanBytes(full.sizeBytes)}, ${full.time}`,
    ...increments.map(({ path, header, end, sizeBytes }) => {
      const revisions = `revisions ${header.since + 1} to ${end.revision}`;
      return `${green("ok")}  ${path}  ${revisions}, ${humanBytes(sizeBytes)}, ${end.time}`;
    }),
    `    restores any revision from ${Math.max(1, full.compactRevision)} to ${endRevision(chain)}`,
  ];
  if (full.isRejected)
    lines.push(
      "    rejected: the cluster has contradicted this chain, so only --chain restores it",
    );
  else if (isUnconfirmed(chain))
    lines.push("    unconfirmed: no majority of the members is known to have had this data");
  await run.cli.print(lines.map((line) => `${line}\n`).join(""));
}

function asJson(chains: readonly Chain[], orphans: Backups["increments"], backups: Backups) {
  return {
    chains: chains.map(({ full, increments }) => ({
      full: { file: full.path, revision: full.revision, time: full.time, sha256: full.sha256 },
      increments: increments.map(({ path, header, end, sha256 }) => ({
        file: path,
        since: header.since,
        revision: end.revision,
        time: end.time,
        sha256,
      })),
      ...(full.isRejected && { isRejected: true }),
      ...(isUnconfirmed({ full, increments }) && { isUnconfirmed: true }),
      restoresFrom: Math.max(1, full.compactRevision),
      restoresTo: endRevision({ full, increments }),
    })),
    strays: orphans.map(({ path }) => basename(path)),
    damaged: backups.damaged.map(({ path, error }) => ({ file: path, error: error.message })),
  };
}
