// Implements `portal snapshot salvage`: locks the directories, prepares the backups and prints what
// is missing.

import { realpath } from "node:fs/promises";
import { basename, dirname, join, sep } from "node:path";
import { latin1Bytes } from "../../base/bytes.ts";
import { UsageError } from "../../base/operation-error.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import type { DirectoryLock } from "../../io/lock/directory-lock.ts";
import { isIncrement } from "../../operations/backup/increment-reader.ts";
import { withTarget } from "../../operations/backup/restore-backups.ts";
import { isS3Url } from "../../operations/backup/s3/s3-url.ts";
import { lockStopped, type StoppedMember } from "../../operations/backup/stopped-member.ts";
import { mergeStored } from "../../operations/backup/stored-backups.ts";
import type { Losses } from "../../operations/salvage/finish-draft.ts";
import type { BackupFile } from "../../operations/salvage/read-sources.ts";
import { type SalvageResult, salvage } from "../../operations/salvage/salvage.ts";
import { endless, only, type Span } from "../../operations/salvage/spans.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withSpinner } from "../context/progress-bar.ts";
import { CommandError, ExitCode } from "../terminal/exit-code.ts";
import { goQuote } from "../text/go-quote.ts";
import { explain, stoppedMemberAt } from "./directory-source.ts";
import { saveThroughFolder } from "./snapshot-save.ts";
import { withStorages } from "./with-storages.ts";

interface SalvageFlags {
  readonly dataDir?: string;
  readonly walDir?: string;
  readonly backup?: readonly string[];
}

export async function salvageSnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: SalvageFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot salvage expects one argument <filename>");
  const { dataDir, walDir, backup = [] } = flags;
  if (dataDir === undefined) throw new UsageError("snapshot salvage requires --data-dir");
  const member = await memberAt(dataDir);
  if (!member) throw new UsageError(`--data-dir: ${dataDir} is not a data directory`);
  await checkPaths(path, [member.dataDir, ...(walDir === undefined ? [] : [walDir]), ...backup]);
  const saving = saveThroughFolder(path, (folder) =>
    salvageInto(folder, { ...member, walDir }, backup, run).catch((error: unknown) =>
      Promise.reject(explain(error, member, folder)),
    ),
  );
  const result = await withSpinner(run.cli, "salvaging", saving);
  for (const note of result.notes) run.cli.note(`warning: ${note}`);
  await run.cli.print(`${run.isJson ? jsonOf(path, result) : textOf(path, result)}\n`);
  if (!result.losses) return;
  const hint = "it can be restored as it is, or a --backup may fill the gaps";
  throw new CommandError(ExitCode.incomplete, `${path} was saved, but is incomplete`, hint);
}

async function memberAt(path: string): Promise<StoppedMember | undefined> {
  const member = await stoppedMemberAt(path, {});
  return member && (await isDirectory(join(member.dataDir, "member"))) ? member : undefined;
}

/** Requires that the inputs exist, and that writing the output cannot change them. */
async function checkPaths(path: string, inputs: readonly string[]): Promise<void> {
  const resolve = (one: string) =>
    realpath(one).catch((error: Error) =>
      Promise.reject(new UsageError(`cannot use ${one}: ${error.message}`)),
    );
  const output = join(await resolve(dirname(path)), basename(path));
  for (const input of inputs.filter((one) => !isS3Url(one))) {
    const real = (await resolve(input)) + sep;
    if ((output + sep).startsWith(real) || real.startsWith(`${output}.part${sep}`))
      throw new UsageError(
        `saving to ${path} would change ${input}`,
        "save it elsewhere, preferably on another disk",
      );
  }
}

async function salvageInto(
  folder: string,
  member: StoppedMember,
  paths: readonly string[],
  run: CommandRun,
): Promise<SalvageResult> {
  const members = [member];
  const backups: BackupFile[] = [];
  for (const path of paths) {
    const other = await memberAt(path);
    if (other) members.push(other);
    else if (isS3Url(path) || (await isDirectory(path)))
      backups.push(...(await mergeChain(path, join(folder, `backup-${backups.length}`), run)));
    else if (await isIncrement(disk, path))
      throw new UsageError(`--backup: ${path} is an increment`, "pass the directory of its chain");
    else backups.push({ name: path, path });
  }
  const locks: DirectoryLock[] = [];
  try {
    for (const one of members) {
      const source = join(one.dataDir, "member");
      locks.push(await lockStopped(one, source, one.walDir ?? join(source, "wal")));
    }
    return await salvage({ members, backups, folder }, disk);
  } finally {
    for (const lock of locks) await lock.release();
  }
}

/** Resolves to the latest chain's full backup, from which the log can be replayed, and to its end. */
async function mergeChain(name: string, path: string, run: CommandRun): Promise<BackupFile[]> {
  const files: BackupFile[] = [];
  const warn = (message: string) => run.cli.note(`warning: ${message}`);
  await withStorages([name], { tempDir: dirname(path) }, (storages) =>
    // A time selects the last intact backup, even if a later one is damaged.
    withTarget(storages, [name], { to: "9999-01-01T00:00:00Z" }, warn, async (target) => {
      if (target.chain.increments.length > 0) {
        await mergeStored(storages, { ...target, path }, () => storages.scratch.newPath());
        files.push({ name, path, hasIncrements: true });
      }
      const full = target.chain.full.path;
      const local = await (await storages.of(full)).fetch(full, async () => `${path}-full`);
      files.unshift({ name: full, path: local });
    }),
  );
  return files;
}

function textOf(path: string, { keyCount, revision, losses, rootPassword }: SalvageResult): string {
  return [
    `Snapshot saved at ${path}, with ${keyCount} keys at revision ${revision}`,
    ...(losses ? lossLines(losses, revision) : ["Nothing is missing"]),
    ...(rootPassword ? [`The user root was created again, with the password ${rootPassword}`] : []),
  ].join("\n");
}

function* lossLines(losses: Losses, revision: number): Generator<string> {
  const quote = (key: string) => goQuote(latin1Bytes(key));
  const spanLines = (kind: string, spans: readonly Span[], show = quote) =>
    spans.map(([start, end]) =>
      end === only(start)[1]
        ? `Possibly missing: ${kind} ${show(start)}`
        : `Possibly missing: ${kind}s from ${show(start)} ${end === endless ? "on" : `up to ${show(end)}`}`,
    );
  for (const key of losses.keys) yield `Missing: key ${quote(key)}`;
  yield* spanLines("key", losses.keySpans);
  yield* spanLines("user", losses.userSpans);
  yield* spanLines("role", losses.roleSpans);
  yield* spanLines("lease", losses.leaseSpans, (name) => latin1Bytes(name).toString("hex", 0, 8));
  for (const id of losses.leases)
    yield `Uncertain: lease ${id.toString(16)} may have ended or had another TTL`;
  for (const { first, last } of losses.entries) {
    const entries =
      last === undefined ? `any log entries from ${first} on` : `log entries ${first} to ${last}`;
    yield `Missing: ${entries}, which may have changed any key, lease, user or role, or enabled authentication`;
  }
  if (losses.renumberedAfter !== undefined)
    yield `Uncertain: the revisions and versions of keys that changed after revision ${losses.renumberedAfter}`;
  if (losses.isAuthAssumed)
    yield "Uncertain: whether authentication was enabled, so it is enabled now";
  yield `Missing: the history before revision ${revision}, which is marked as compacted`;
}

function jsonOf(path: string, result: SalvageResult): string {
  const { revision, keyCount, losses, rootPassword, notes } = result;
  const base64 = (key: string) => (key === endless ? undefined : btoa(key));
  const ranges = (spans: readonly Span[]) =>
    spans.map(([start, end]) => ({ start: base64(start), end: base64(end) }));
  const missing = losses && {
    keys: losses.keys.map(base64),
    keyRanges: ranges(losses.keySpans),
    userRanges: ranges(losses.userSpans),
    roleRanges: ranges(losses.roleSpans),
    leaseRanges: ranges(losses.leaseSpans),
    leases: losses.leases.map((id) => id.toString(16)),
    logEntries: losses.entries,
    revisionsAfter: losses.renumberedAfter,
    authSetting: losses.isAuthAssumed,
    historyBefore: revision,
  };
  const summary = { snapshot: path, complete: !losses, revision, keys: keyCount };
  return JSON.stringify({ ...summary, missing, rootPassword, warnings: notes });
}
