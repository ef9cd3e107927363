// Implements `portal export`. Standard output receives only the export, or the list of a dry run.

import { createWriteStream } from "node:fs";
import { realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { errorText } from "../../base/error-text.ts";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { isCompacted, PortalError } from "../../client/errors.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withFile } from "../../io/disk/with-file.ts";
import { platform } from "../../io/platform/platform.ts";
import { type ExportChunk, exportKeys } from "../../operations/key-files/export-keys.ts";
import { keyCount } from "../../operations/key-files/import-report.ts";
import { maxFileBytes, maxFileKeys } from "../../operations/key-files/key-file.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { singleArgument } from "../commands/command-run.ts";
import { ProgressBar } from "../progress-bar.ts";
import { humanBytes } from "../text/human-bytes.ts";

export interface ExportFlags {
  readonly output?: string;
  readonly rev?: number;
  readonly dryRun?: boolean;
}

export async function runExport(run: CommandRun, args: string[], flags: ExportFlags) {
  const prefix = singleArgument(
    args,
    "export needs one prefix",
    "pass '' to export every key, and name the file with --output",
  );
  if ((flags.rev ?? 0) < 0) throw new UsageError("--rev must not be negative");
  const { cli } = run;
  const path = flags.dryRun || flags.output === "-" ? undefined : flags.output;
  const totals = { keys: 0, leased: 0, bytes: 0, revision: 0 };
  async function* counted(chunks: AsyncIterable<ExportChunk>) {
    const sharesTerminal = path === undefined && cli.io.stdout.isTTY === true;
    using bar = new ProgressBar(cli, "exporting", { sharesTerminal });
    for await (const { text, kvs, revision, count } of chunks) {
      totals.keys += kvs.length;
      totals.leased += kvs.filter(({ lease }) => lease !== 0n).length;
      totals.bytes += Buffer.byteLength(text);
      totals.revision = revision;
      bar.update(totals.keys, count);
      yield flags.dryRun ? kvs.map(({ key }) => `${keyText(key)}\n`).join("") : text;
    }
  }
  await run.withClient(async (client) => {
    const isAsciiOnly = path === undefined && platform.shellRecodesOutput;
    const texts = counted(
      exportKeys(client, Buffer.from(prefix), { revision: flags.rev, isAsciiOnly }),
    );
    try {
      if (path !== undefined) await save(path, texts);
      else for await (const text of texts) await cli.print(text);
    } catch (error) {
      if (!isCompacted(error) || totals.keys === 0) throw error;
      const message = `the export is incomplete, because revision ${totals.revision} was compacted while it was read`;
      throw new OperationError(message, "export the keys again");
    }
  });
  const summary = `${keyCount(totals.keys)} (${humanBytes(totals.bytes)}) at revision ${totals.revision}`;
  if (flags.dryRun) await cli.print(`Would export ${summary}\n`);
  else if (path !== undefined) await cli.print(`Exported ${summary} to ${path}\n`);
  else if (totals.keys === 0) cli.note("Warning: no key starts with this prefix.");
  if (totals.leased > 0) {
    cli.note(
      `Note: an import skips the ${keyCount(totals.leased)} with a lease, unless you pass --include-leased.`,
    );
  }
  if (totals.keys > maxFileKeys || totals.bytes > maxFileBytes) {
    cli.note(
      `Warning: an import accepts at most ${keyCount(maxFileKeys)} and ${maxFileBytes / 2 ** 20} MiB. Export longer prefixes separately.`,
    );
  }
}

/** Replaces the file only with a complete export. Only the file's owner can read it. */
async function save(path: string, texts: AsyncIterable<string>): Promise<void> {
  try {
    // Renaming would replace a device, a named pipe or a symbolic link instead of writing to it.
    const existing = await stat(path).catch(() => undefined);
    if (existing && !existing.isFile()) await pipeline(texts, createWriteStream(path));
    else await replaceFile(existing ? await realpath(path) : path, texts);
  } catch (error) {
    if (error instanceof PortalError) throw error;
    throw new OperationError(`cannot save to ${path}: ${errorText(error)}`);
  }
}

async function replaceFile(path: string, texts: AsyncIterable<string>): Promise<void> {
  const partPath = `${path}.part`;
  await systemDisk.remove(partPath);
  try {
    await withFile(systemDisk, partPath, "create-exclusive", async (file) => {
      let position = 0;
      for await (const text of texts) {
        const bytes = Buffer.from(text);
        await file.write(bytes, 0, bytes.length, position);
        position += bytes.length;
      }
      await file.datasync();
    });
    await systemDisk.rename(partPath, path);
    await systemDisk.syncFolder(dirname(path));
  } finally {
    await systemDisk.remove(partPath);
  }
}
