// Implements `portal import`: it reads the file, prints the preview, writes and reports the result.

import { createReadStream } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { latin1Bytes } from "../../base/bytes.ts";
import { errorText } from "../../base/error-text.ts";
import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { displayText, excerpt, utf8ByteString } from "../../operations/key-files/byte-string.ts";
import { secretKeysInFile } from "../../operations/key-files/file-secrets.ts";
import {
  describePlan,
  describeResult,
  keyCount,
} from "../../operations/key-files/import-report.ts";
import { checkFileSize, ImportError, type KeyFile } from "../../operations/key-files/key-file.ts";
import {
  applyImport,
  type ImportPlan,
  type PlannedWrite,
  planImport,
} from "../../operations/key-files/key-import.ts";
import { SecretKeys } from "../../operations/key-files/secret-keys.ts";
import { parseImportFile, type SettingsFormat } from "../../operations/key-files/settings-file.ts";
import { StoreTarget } from "../../operations/key-files/store-target.ts";
import { type Cli, type CommandRun, confirm, singleArgument } from "../context/command-run.ts";
import { withProgress } from "../context/progress-bar.ts";
import { CommandError, ExitCode } from "../terminal/exit-code.ts";
import { onInterrupt } from "../terminal/interrupt.ts";

export interface ImportFlags {
  readonly format?: SettingsFormat;
  readonly dryRun?: boolean;
  readonly prefix?: string;
  readonly destPrefix?: string;
  readonly keepExisting?: boolean;
  readonly includeLeased?: boolean;
  readonly unchangedSince?: number;
  readonly showSecrets?: boolean;
  readonly yes?: boolean;
}

/** Number of changes that are listed before a confirmation. A dry run lists every key. */
const maxListedChanges = 20;

export async function runImport(run: CommandRun, args: string[], flags: ImportFlags) {
  const path = singleArgument(args, "import needs one file", "pass - to read standard input");
  const { cli } = run;
  try {
    const file = await readKeyFile(cli, path, flags);
    if (file.isSettings) checkSettingsPrefixes(cli, file, flags);
    for (const warning of file.warnings) cli.note(`Warning: ${warning}`);
    await run.withClient((client) => importFile(cli, client, file, flags, path !== "-"));
  } catch (error) {
    if (!(error instanceof ImportError)) throw error;
    throw new CommandError(ExitCode.invalidInput, error.message);
  }
}

/** Settings have no prefix of their own, which invites two mistakes. */
function checkSettingsPrefixes(cli: Cli, file: KeyFile, flags: ImportFlags): void {
  const { prefix = "", destPrefix = "" } = flags;
  const selected = utf8ByteString(prefix);
  if (!file.entries.some(({ key }) => key.startsWith(selected))) {
    throw new ImportError(
      `No key in the file starts with "${prefix}". To store the settings under that prefix, pass it as --dest-prefix.`,
    );
  }
  if (prefix === "" && /[\p{L}\p{N}]$/u.test(destPrefix)) {
    const example = destPrefix + excerpt(file.entries[0]?.key ?? "");
    cli.note(`Warning: --dest-prefix does not end with "/", so keys are named like ${example}.`);
  }
}

async function readKeyFile(cli: Cli, path: string, { format }: ImportFlags): Promise<KeyFile> {
  const name = path === "-" ? "standard input" : path;
  const bytes = await readBytes(cli, path, name).catch((error: unknown) => {
    if (error instanceof ImportError) throw error;
    throw new OperationError(`cannot read ${name}: ${errorText(error)}`);
  });
  return parseImportFile(bytes, name, format);
}

async function readBytes(cli: Cli, path: string, name: string): Promise<Uint8Array> {
  if (path !== "-") {
    const stats = await stat(path);
    checkFileSize(stats.size, name);
    // Only a pipe is read in chunks, because joining them doubles the memory.
    if (stats.isFile() && stats.size > 0) return readFile(path);
  }
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of path === "-" ? cli.io.stdin : createReadStream(path)) {
    const bytes: Uint8Array = typeof chunk === "string" ? Buffer.from(chunk) : chunk;
    size += bytes.length;
    checkFileSize(size, name);
    chunks.push(bytes);
  }
  return Buffer.concat(chunks);
}

async function importFile(
  cli: Cli,
  client: Client,
  file: KeyFile,
  flags: ImportFlags,
  canAsk: boolean,
): Promise<void> {
  const target = new StoreTarget(client);
  const plan = await withProgress(cli, "comparing", (onProgress) =>
    planImport(target, file, {
      prefix: flags.prefix && utf8ByteString(flags.prefix),
      destinationPrefix: flags.destPrefix && utf8ByteString(flags.destPrefix),
      includesLeased: flags.includeLeased,
      keepsExisting: flags.keepExisting,
      unchangedSince: flags.unchangedSince,
      onProgress,
    }),
  );
  const asks = canAsk && !flags.yes && cli.io.stderr.isTTY && cli.io.stdin.isTTY;
  const changes = asks ? plan.writes.filter(({ expected }) => expected > 0) : [];
  const listed = flags.dryRun ? plan.writes : changes.slice(0, maxListedChanges);
  await printWrites(cli, client, file, listed, flags);
  await cli.print(`${describePlan(plan)}\n`);
  if (plan.counts.leased > 0) {
    cli.note("Note: --include-leased imports leased keys too, as permanent keys.");
  }
  if (flags.dryRun) {
    const compared = plan.revision > 0 ? ` The store was at revision ${plan.revision}.` : "";
    return cli.print(`Nothing was written.${compared}\n`);
  }
  if (changes.length > 0) await confirm(cli);
  await write(cli, target, plan);
}

async function printWrites(
  cli: Cli,
  client: Client,
  file: KeyFile,
  writes: readonly PlannedWrite[],
  flags: ImportFlags,
): Promise<void> {
  if (writes.length === 0) return;
  const secrets = flags.showSecrets ? undefined : await new SecretKeys().read(client);
  const secretsInFile = flags.showSecrets ? undefined : secretKeysInFile(file);
  const isSecret = (key: string) => secretsInFile?.has(key) || secrets?.has(latin1Bytes(key));
  const lineOf = ({ key, sourceKey, value, difference }: PlannedWrite) => {
    const head = `${difference ? "change" : "create"} ${displayText(key)}`;
    if (isSecret(key) || isSecret(sourceKey)) return `${head}: (hidden; see --show-secrets)\n`;
    if (difference) return `${head}: ${difference.before} -> ${difference.after}\n`;
    return `${head}: ${excerpt(value)}\n`;
  };
  for (let at = 0; at < writes.length; at += 1_000) {
    await cli.print(
      writes
        .slice(at, at + 1_000)
        .map(lineOf)
        .join(""),
    );
  }
}

async function write(cli: Cli, target: StoreTarget, plan: ImportPlan): Promise<void> {
  using interruption = onInterrupt();
  const { signal } = interruption;
  const result = await withProgress(cli, "importing", (onProgress) =>
    applyImport(target, plan, { onProgress, signal }),
  );
  const { conflict, unwritten } = result.keys;
  for (const key of conflict) await cli.print(`conflict ${displayText(key)}\n`);
  await cli.print(`${describeResult(result).join("\n")}\n`);
  if (result.failure) throw result.failure;
  if (unwritten.length > 0) {
    const hint = "run the command again to write the remaining keys";
    throw new InterruptedError("the import was interrupted", hint);
  }
  if (conflict.length > 0) {
    throw new OperationError(
      `the import is incomplete, because another client changed ${keyCount(conflict.length)}`,
      "review the differences with --dry-run, and import the file again to overwrite them",
    );
  }
}
