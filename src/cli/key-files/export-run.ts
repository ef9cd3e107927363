// Implements `portal export`. Standard output receives only the export, or the list of a dry run.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { isCompacted } from "../../client/errors.ts";
import { platform } from "../../io/platform/platform.ts";
import { type ExportChunk, exportKeys } from "../../operations/key-files/export-keys.ts";
import { keyCount } from "../../operations/key-files/import-report.ts";
import { maxFileBytes, maxFileKeys } from "../../operations/key-files/key-file.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { saveExport } from "../../operations/key-files/save-export.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { ProgressBar } from "../context/progress-bar.ts";

export interface ExportFlags {
  readonly output?: string;
  readonly rev?: number;
  readonly dryRun?: boolean;
  readonly includeCode?: boolean;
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
  const totals = { keys: 0, leased: 0, bytes: 0, revision: 0, skippedCode: 0 };
  async function* counted(chunks: AsyncIterable<ExportChunk>) {
    const sharesTerminal = path === undefined && cli.io.stdout.isTTY === true;
    using bar = new ProgressBar(cli, "exporting", { sharesTerminal });
    for await (const { text, kvs, revision, count, skippedCode } of chunks) {
      totals.keys += kvs.length;
      totals.leased += kvs.filter(({ lease }) => lease !== 0n).length;
      totals.bytes += Buffer.byteLength(text);
      totals.revision = revision;
      totals.skippedCode = skippedCode;
      bar.update(totals.keys, count);
      yield flags.dryRun ? kvs.map(({ key }) => `${keyText(key)}\n`).join("") : text;
    }
  }
  await run.withClient(async (client) => {
    const isAsciiOnly = path === undefined && platform.shellRecodesOutput;
    const texts = counted(
      exportKeys(client, Buffer.from(prefix), {
        revision: flags.rev,
        includeCode: flags.includeCode,
        isAsciiOnly,
      }),
    );
    try {
      if (path !== undefined) await saveExport(path, texts);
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
  else if (totals.keys + totals.skippedCode === 0)
    cli.note("Warning: no key starts with this prefix.");
  if (totals.skippedCode > 0) {
    cli.note("Note: the workers' stored code is left out. Pass --include-code to export it too.");
  }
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
