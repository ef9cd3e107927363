// Implements `portal worker set`, which changes only the named fields of a worker. Concurrent
// changes to other fields are preserved.

import { parse } from "yaml";
import { isRecord } from "../../base/encoding/try-parse-json.ts";
import { UsageError } from "../../base/operation-error.ts";
import { createRequestSchema } from "../../scheduler/commands/api/worker-requests.ts";
import { importableFor } from "../../scheduler/commands/deploy/importable-secrets.ts";
import type { Fields, Variables } from "../../scheduler/commands/import/draft.ts";
import { editWorker } from "../../scheduler/commands/workers/roll-back.ts";
import { specOfRequest } from "../../scheduler/commands/workers/spec-of-request.ts";
import { findWorker, noSuchWorker } from "../../scheduler/shared/changes/find-worker.ts";
import {
  prepareSecrets,
  refuseSecretsAsVariables,
} from "../../scheduler/shared/changes/import-secrets.ts";
import { check } from "../../scheduler/shared/model/check.ts";
import {
  applyEdits,
  type Edit,
  valueAt,
  variableFields,
} from "../../scheduler/shared/model/spec-edits.ts";
import {
  defaultUpdateOrder,
  type SpecOrigin,
} from "../../scheduler/shared/model/update-defaults.ts";
import {
  type WorkerSpec,
  withCount,
  workerSpecSchema,
} from "../../scheduler/shared/model/worker-spec.ts";
import type { CommandRun } from "../context/command-run.ts";
import { parseDurationMs, parseSize } from "../text/parse-number.ts";
import { noteLeftBehind, reportChanges, type WaitFlags } from "./report-changes.ts";
import { withAuthor } from "./scheduler-run.ts";
import { readEnvFiles } from "./spec-file.ts";
import { runOf, type SpecFlags, settingsOfFlags } from "./spec-flags.ts";

export interface SetFlags extends SpecFlags, WaitFlags {
  readonly secretFile?: readonly string[];
  readonly unset?: readonly string[];
}

export interface SpecChange {
  readonly isEmpty: boolean;
  /** The contents of the secret files. */
  readonly secretValues: Variables;
  /**
   * Returns the validated result, and the names of the fields that the change sets or removes.
   * `secrets` are the keys of `secretValues`. `--unset` also accepts a field that only `running` has.
   */
  apply(
    spec: WorkerSpec,
    secrets: WorkerSpec["secrets"],
    running?: WorkerSpec,
  ): { readonly spec: WorkerSpec; readonly fields: string[] };
}

interface ChangeInput {
  readonly origin: SpecOrigin;
  readonly pairs: readonly string[];
  readonly command: readonly string[];
}

const example = "portal worker set demo LOG_LEVEL=debug --count 3 -- node server.js";

export async function set(run: CommandRun, all: string[], flags: SetFlags): Promise<void> {
  const { words, command } = splitCommand(run, all);
  const [name, ...pairs] = words;
  if (name === undefined) throw new UsageError("worker is missing", example);
  const change = await parseSpecChange(run, name, { origin: "set", pairs, command }, flags);
  if (change.isEmpty) throw new UsageError("no changes were specified", example);
  await withAuthor(run, async (author) => {
    const note = (line: string) => run.cli.note(line);
    const values = await importableFor(author.store, name, change.secretValues, note);
    const { secrets, save } = await prepareSecrets(author.store, name, values);
    if (flags.secretFile) {
      const found = await findWorker(author.store, name);
      if (!found) throw noSuchWorker(name);
      change.apply(found.record.spec, secrets);
      await save();
    }
    let fields: string[] = [];
    const changed = await editWorker(author, name, (spec) => {
      const applied = change.apply(spec, secrets);
      fields = applied.fields;
      return applied;
    });
    await noteLeftBehind(run, author, changed, Object.keys(secrets));
    const done = changed.isNew ? `changed ${fields.join(", ")}` : "unchanged";
    await reportChanges(run, author, [[changed, done]], flags);
  });
}

/** Separates the arguments before "--" from the command after it. */
export function splitCommand({ cli: { argv } }: CommandRun, all: readonly string[]) {
  const command = argv.includes("--") ? argv.slice(argv.indexOf("--") + 1) : [];
  return { words: all.slice(0, all.length - command.length), command };
}

/** Converts flags, KEY=VALUE pairs and a command into a change to a specification. */
export async function parseSpecChange(
  { cli }: CommandRun,
  name: string,
  { origin, pairs, command }: ChangeInput,
  flags: SetFlags,
): Promise<SpecChange> {
  const { apart, unset = [], secretFile = [], ...others } = flags;
  const secretValues = await readEnvFiles(secretFile, cli);
  const edits = [
    ...editsOf({ environment: await readEnvFiles(flags.envFile ?? [], cli) }),
    ...editsOf(settingsOfFlags(name, others, cli.io.env)).map(withHttpOptions),
    ...editsOf({ schedule: { timeZone: flags.timeZone, overlap: flags.overlap } }),
    ...pairs.map(editOfPair),
  ];
  const hasRun = command.length > 0 || flags.shell || flags.module;
  return {
    isEmpty:
      !hasRun &&
      !apart &&
      !flags.site &&
      !flags.threads &&
      edits.length + unset.length + secretFile.length === 0,
    secretValues,
    apply(spec, secrets, running = spec) {
      const apartFrom = [...new Set([...spec.placement.apartFrom, name])];
      const all: Edit[] = [
        ...unset.map((key) => removal(key, [spec, running])),
        ...(hasRun ? [[["run"], nextRun(spec, command, flags)] as const] : []),
        ...editsOf({ threadCount: flags.threads, placement: apart && { apartFrom } }),
        ...editsOf({ secrets }),
        ...edits,
      ];
      const fields = [...new Set(all.map(([path]) => path.join(".")))];
      const site = flags.site && !spec.site && { site: {} };
      const request = check(
        createRequestSchema,
        applyEdits({ ...spec, ...site }, all),
        "The worker",
      );
      // An address must not make a single instance share its kept data with its successor.
      const isSoleWriter = request.keep?.length && request.count === 1;
      if (!fields.includes("update") && !fields.includes("update.order"))
        request.update.order = isSoleWriter
          ? spec.update.order
          : defaultUpdateOrder(request, origin, spec);
      // The count is missing only after `--unset count`, which restores the default.
      const next = withCount(specOfRequest(request, name));
      // Only `--unset` lets a secret become a plain variable.
      const staying = Object.keys(spec.secrets).filter(
        (it) => !fields.includes(`secrets.${it}`) && !unset.includes("secrets"),
      );
      const known = [...staying, ...Object.keys(secrets)];
      refuseSecretsAsVariables(
        next,
        known.filter((it) => !Object.hasOwn(next.secrets, it)),
      );
      return { spec: next, fields: [...fields, ...(flags.site ? ["site"] : [])] };
    },
  };
}

/**
 * Returns the new `run` field. A module keeps its thread count, and a command keeps its cluster
 * settings if the program is the same.
 */
function nextRun({ run }: WorkerSpec, command: readonly string[], flags: SpecFlags) {
  const next = runOf(command, flags);
  if ("module" in run && "module" in next) return { ...next, threadCount: run.threadCount };
  const isSameProgram = "command" in run && "command" in next && run.command[0] === command[0];
  return isSameProgram ? { ...run, ...next } : next;
}

/** A flag that changes the address of an HTTP check keeps the check's headers and status. */
function withHttpOptions([path, value]: Edit): Edit {
  const isHttp = (probe: unknown): probe is Fields => isRecord(probe) && "http" in probe;
  if (!isHttp(value)) return [path, value];
  return [path, (before: unknown) => ({ ...(isHttp(before) && before), ...value })];
}

function editOfPair(pair: string): Edit {
  const [key = "", text] = pair.split(/=(.*)/s);
  if (!key || text === undefined) {
    throw new UsageError(
      `"${pair}" is not KEY=VALUE`,
      `to change the command, put it after "--": ${example}`,
    );
  }
  if (/^(command|cpu|memory|cwd|instances)$/.test(key)) {
    const hint = `\`portal worker set --help\` lists the flags; to set a variable with that name, use -e ${pair}`;
    throw new UsageError(`a worker has no field "${key}"`, hint);
  }
  const path = pathOf(key);
  const isText =
    /^((environment|secrets|configuration|artifact|placement\.labels)\.|(run\.shell|schedule\.cron|directory|user)$)/;
  if (isText.test(path.join("."))) return [path, text];
  if (key.endsWith("Ms") && /[a-z]$/.test(text)) return [path, parseDurationMs(text) ?? text];
  if (/Bytes(Max)?$/.test(key)) return [path, parseSize(text) ?? text];
  try {
    return [path, parse(text)];
  } catch {
    return [path, text];
  }
}

function pathOf(key: string): string[] {
  const label = /^placement\.labels\.(.+)/.exec(key)?.[1];
  if (label) return ["placement", "labels", label];
  const isField = key.includes(".") || Object.hasOwn(workerSpecSchema.shape, key);
  return isField ? key.split(".") : ["environment", key];
}

function removal(key: string, specs: readonly [WorkerSpec, WorkerSpec]): Edit {
  for (const spec of specs) {
    const holder = variableFields.find((field) => Object.hasOwn(spec[field], key));
    const path = holder ? [holder, key] : pathOf(key);
    if (valueAt(spec, path) !== undefined) return [path, undefined];
  }
  throw new UsageError(`--unset: ${specs[0].name} has no ${key}`);
}

/**
 * Flattens nested fields into edits. A probe is replaced as a whole, because its kinds are mutually
 * exclusive.
 */
function editsOf(fields: object, above: readonly string[] = []): Edit[] {
  return Object.entries(fields).flatMap(([key, value]): Edit[] => {
    if (isRecord(value) && key !== "probe") return editsOf(value, [...above, key]);
    return value === undefined ? [] : [[[...above, key], value]];
  });
}
