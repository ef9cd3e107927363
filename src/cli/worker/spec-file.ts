// Reads the files for `portal worker apply` and `portal worker import`. These are Portal's own
// worker files (JSON, or YAML with one or more documents) and the files of other supervisors.

import { resolve } from "node:path";
import { LineCounter, parseAllDocuments } from "yaml";
import { UsageError } from "../../base/operation-error.ts";
import { EncodingError, parseTextFile } from "../../base/text/decode-text-file.ts";
import { preserveScalarText } from "../../scheduler/commands/app-file/scalar-text.ts";
import {
  ImportError,
  type Imported,
  type Source,
  type Variables,
} from "../../scheduler/commands/import/draft.ts";
import { noteEnvDifferences } from "../../scheduler/commands/import/env-differences.ts";
import {
  noteSkippedLines,
  parseEnvFile,
  plainDialect,
} from "../../scheduler/commands/import/env-file.ts";
import { maxFileBytes, readBytes } from "../../scheduler/commands/import/files.ts";
import { type Format, formatOf, importers } from "../../scheduler/commands/import/formats.ts";
import { parseData, syntaxErrorOf } from "../../scheduler/commands/import/parse-data.ts";
import { templateOf } from "../../scheduler/commands/import/systemd-unit.ts";
import type { CommandRun } from "../context/command-run.ts";
import { type CliIo, readAll } from "../terminal/cli-io.ts";

export interface ForeignFile extends Imported {
  readonly file: string;
  readonly format: Format;
}

export interface ImportOptions extends Pick<Source, "profile" | "isOnHost"> {
  readonly format?: Format | undefined;
}

/**
 * Reads a file in any supported format, or standard input for "-". For one of Portal's own files,
 * returns one unvalidated value per worker.
 */
export function readSpecFile(file: string, io: CliIo): Promise<unknown[] | ForeignFile> {
  return readFileWith(file, io, (text) => importText(file, text, io, {}) ?? parseOwn(file, text));
}

export function readForeignFile(
  file: string,
  io: CliIo,
  options: ImportOptions,
): Promise<ForeignFile> {
  return readFileWith(file, io, (text) => {
    const imported = importText(file, text, io, options);
    if (imported) return imported;
    if (text.trim() === "") throw new UsageError(`${file} is empty`);
    // A syntax error may be why detection failed. Parsing the file reports it.
    if (/\.(json|ya?ml)$/i.test(file)) parseData(text);
    throw new UsageError(
      `cannot detect the format of ${file}`,
      `pass --format (${Object.keys(importers).join(", ")}), or use \`portal worker apply\` for Portal's own files`,
    );
  });
}

/** Reads the files passed to --env-file. Later files override earlier ones. */
export async function readEnvFiles(
  files: readonly string[],
  cli: Pick<CommandRun["cli"], "io" | "note">,
): Promise<Variables> {
  const variables = {};
  for (const file of files) {
    const [found, skipped, differences] = await readFileWith(
      file,
      cli.io,
      (text) =>
        [
          parseEnvFile(text, plainDialect),
          noteSkippedLines(text),
          noteEnvDifferences(text),
        ] as const,
    );
    if (skipped) cli.note(`${file}: ignored: ${skipped}`);
    for (const note of differences) cli.note(`Warning: ${file}: ${note}`);
    Object.assign(variables, found);
  }
  return variables;
}

/** Decodes and parses a text file, or standard input for "-". Failures are UsageErrors. */
export async function readFileWith<Content>(
  file: string,
  io: CliIo,
  parse: (text: string) => Content,
) {
  try {
    const bytes =
      file === "-"
        ? await readAll(io.stdin, maxFileBytes)
        : (readBytes(file) ?? readBytes(templateOf(file)));
    if (!bytes) throw new UsageError(`cannot read ${file}: there is no such file`);
    if (bytes.length > maxFileBytes) throw new UsageError(`${file} is larger than 4 MiB`);
    return parseTextFile(bytes, file, parse);
  } catch (error) {
    if (error instanceof EncodingError) throw new UsageError(error.message);
    if (!(error instanceof ImportError)) throw error;
    const namesFile = error.path !== undefined && resolve(error.path) === resolve(file);
    throw new UsageError(namesFile ? error.message : `${file}: ${error.message}`);
  }
}

function importText(file: string, text: string, { env }: CliIo, options: ImportOptions) {
  const source = { ...options, path: resolve(file), text, env };
  const format = options.format ?? formatOf(source);
  if (format) return { file, format, ...importers[format](source) };
  if (!/^job\s+"[^"\n]+"\s*\{/m.test(text)) return undefined;
  throw new UsageError(
    `${file} is a Nomad job, which Portal cannot import`,
    "create a worker for each task; `portal worker create --help` lists the flags",
  );
}

function parseOwn(file: string, text: string): unknown[] {
  const lineCounter = new LineCounter();
  const documents = parseAllDocuments(text, { uniqueKeys: true, merge: true, lineCounter });
  const workers = documents.flatMap((document) => {
    const problem = syntaxErrorOf(document, lineCounter);
    if (problem) throw new UsageError(`${file} is neither JSON nor YAML: ${problem}`);
    preserveScalarText(document);
    return (document.toJS({ maxAliasCount: 100 }) as unknown) ?? [];
  });
  if (workers.length === 0) throw new UsageError(`${file} contains no workers`);
  return workers;
}
