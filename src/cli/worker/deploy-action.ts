// Implements `portal worker deploy`: converts its arguments into a request for deploy/deploy.ts,
// and prints the progress.

import { stat } from "node:fs/promises";
import { isAbsolute, join, relative, sep } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import {
  type DeployRequest,
  deploy as deployWorker,
} from "../../scheduler/commands/deploy/deploy.ts";
import { importableFor } from "../../scheduler/commands/deploy/importable-secrets.ts";
import { readLocalArtifact } from "../../scheduler/commands/local-code/local-artifact.ts";
import { hasKeptData } from "../../scheduler/commands/workers/app-remains.ts";
import { prepareSecrets } from "../../scheduler/shared/changes/import-secrets.ts";
import type { Author, Changed } from "../../scheduler/shared/changes/worker-changes.ts";
import type { Artifact } from "../../scheduler/shared/model/artifact.ts";
import { isPlaceholder } from "../../scheduler/shared/model/processes.ts";
import type { WorkerRecord } from "../../scheduler/shared/model/records.ts";
import type { CommandRun } from "../context/command-run.ts";
import { printingObserver, printViews } from "./report-changes.ts";
import { withAuthor } from "./scheduler-run.ts";
import { parseSpecChange, type SetFlags, splitCommand } from "./set-action.ts";
import { readEnvFiles } from "./spec-file.ts";

export interface DeployFlags extends SetFlags {
  readonly sha256?: string;
  readonly exclude?: readonly string[];
  readonly dropExclude?: readonly string[];
}

const example = "portal worker deploy web ./app --port 8080 -- node server.js";

export async function deploy(run: CommandRun, all: string[], flags: DeployFlags): Promise<void> {
  const { words, command } = splitCommand(run, all);
  const [name, source, ...pairs] = words;
  if (name === undefined || source === undefined) {
    throw new UsageError("deploy needs a worker and a directory, archive or URL", example);
  }
  const stray = pairs.find((pair) => !pair.includes("="));
  if (stray !== undefined) {
    throw new UsageError(`"${stray}" is not KEY=VALUE`, `put the command after "--": ${example}`);
  }
  // Unlike for `set`, the working directory is relative to the release.
  const { cwd, ...others } = flags;
  const settings = cwd === undefined ? pairs : [`directory=${cwd}`, ...pairs];
  const input = { origin: "deploy", pairs: settings, command } as const;
  const change = await parseSpecChange(run, name, input, others);
  const remote = remoteArtifact(source, flags);
  await withAuthor(run, async (author) => {
    const observer = printingObserver(run, author, { ...flags, wait: flags.wait ?? true });
    const request: DeployRequest = {
      name,
      secrets: await importableFor(author.store, name, change.secretValues, observer.note),
      settings: { edit: (spec, secrets, running) => change.apply(spec, secrets, running).spec },
      async readCode(current) {
        if ((!current || isPlaceholder(current.spec)) && command.length === 0) {
          throw new UsageError(
            `${name} is a new worker, so it needs a command after "--"`,
            example,
          );
        }
        if (!current && (await hasKeptData(author.store, name)))
          observer.note(`Warning: ${name} gets the kept data of an earlier worker of that name.`);
        const remembered = withoutDropped(current?.exclude ?? [], flags);
        if (remote) return remote;
        const options = { exclude: exclusionsOf(source, flags), remembered };
        const local = await readLocalArtifact(source, options, {
          store: author.store,
          omitsSecretFiles: author.isRemote,
          note: observer.note,
        });
        if (flags.sha256 === undefined || flags.sha256.toLowerCase() === local.sha256) return local;
        throw new UsageError(
          `${source} has the checksum ${local.sha256}, which differs from --sha256`,
        );
      },
    };
    const onCommit = async (changed: Changed, summary: string) => {
      await observer.onCommit(changed, summary);
      await warnOfStaleSecrets(run, author, source, changed.record);
    };
    await printViews(run, author, [await deployWorker(author, request, { ...observer, onCommit })]);
  });
}

/**
 * Compares the secrets with the secret files of earlier deploys, which the worker remembers as
 * exclusions. A user who has edited such a file expects the deploy to carry the change.
 */
async function warnOfStaleSecrets(
  { cli }: CommandRun,
  { store }: Author,
  source: string,
  { spec, exclude = [] }: WorkerRecord,
): Promise<void> {
  const quiet = { io: cli.io, note: () => {} };
  for (const file of exclude.filter((it) => it.startsWith("/")).map((it) => join(source, it))) {
    // Most exclusions are not files of variables, and reading a pipe would block.
    if (!(await stat(file).catch(() => undefined))?.isFile()) continue;
    const values = await readEnvFiles([file], quiet).catch(() => ({}));
    if (!Object.keys(values).some((name) => Object.hasOwn(spec.secrets, name))) continue;
    const { secrets } = await prepareSecrets(store, spec.name, values).catch(() => spec);
    const stale = Object.keys(secrets).filter((name) => secrets[name] !== spec.secrets[name]);
    if (stale.length === 0) continue;
    cli.note(
      `Warning: ${spec.name} does not have the values of ${stale.join(", ")} that are in ${file}. A deploy reads that file only with --secret-file.`,
    );
  }
}

/** Returns undefined if `source` is not a URL. */
function remoteArtifact(
  source: string,
  { sha256, exclude = [] }: DeployFlags,
): Artifact | undefined {
  if (!/^[a-z][a-z0-9+.-]+:\/\//i.test(source)) return undefined;
  if (exclude.length > 0) throw new UsageError("--exclude applies only to a directory");
  if (sha256 !== undefined) return { sha256: sha256.toLowerCase(), url: source };
  throw new UsageError(
    "a URL needs --sha256",
    "`sha256sum FILE` prints the checksum of an archive",
  );
}

/** A secret file inside the directory is excluded too. */
function exclusionsOf(source: string, { exclude = [], secretFile = [] }: DeployFlags): string[] {
  const paths = secretFile.filter((file) => file !== "-").map((file) => relative(source, file));
  const inside = paths.filter((path) => !isAbsolute(path) && !path.startsWith(`..${sep}`));
  return [...exclude, ...inside.map((path) => `/${path.replaceAll(sep, "/")}`)];
}

function withoutDropped(patterns: string[], { dropExclude = [] }: DeployFlags): string[] {
  const unknown = dropExclude.find((pattern) => !patterns.includes(pattern));
  if (unknown === undefined) return patterns.filter((pattern) => !dropExclude.includes(pattern));
  const hint = `its patterns: ${patterns.join(", ") || "none"}`;
  throw new UsageError(`--drop-exclude: the worker does not exclude ${unknown}`, hint);
}
