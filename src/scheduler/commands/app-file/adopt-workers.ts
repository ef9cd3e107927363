// Turns existing workers into an app. `portal init` describes them as a file and changes nothing on
// the server. The first deploy that lists a worker then takes it over, together with its secrets.

import { isDeepStrictEqual } from "node:util";
import { readSpecs } from "../../shared/changes/apply-workers.ts";
import { prepareSecrets } from "../../shared/changes/import-secrets.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { mayKeepServing } from "../../shared/model/cut-off-policy.ts";
import { looksSecret } from "../../shared/model/looks-secret.ts";
import { appOf, isOneOffName } from "../../shared/model/names.ts";
import { isApp, processSpecs } from "../../shared/model/processes.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { edited, editsBetween } from "../../shared/model/spec-edits.ts";
import { updateOf } from "../../shared/model/update-defaults.ts";
import {
  processSchema,
  type RequestedSpec,
  type WorkerSpec,
  workerSpecSchema,
} from "../../shared/model/worker-spec.ts";
import { textOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import type { Fields } from "../import/draft.ts";
import { type AppFile, runOf } from "./app-file.ts";
import type { AppDraft } from "./detect-project.ts";
import { reservedFields } from "./file-schema.ts";
import { joinKeepEntries } from "./keep-entries.ts";

/** Describes the worker and its siblings APP.NAME. Throws a ControlError if their secrets conflict. */
export async function describeWorkers(store: Store, record: WorkerRecord): Promise<AppDraft> {
  const { spec: main } = record;
  const notes: string[] = [];
  const specs = [...(await readSpecs(store)).values()];
  const siblings = specs.filter((other) => {
    if (appOf(other.name) !== main.name || other.name === main.name) return false;
    if (other.partOf || isOneOffName(other.name)) return false;
    const obstacle = findObstacle(other, main);
    if (obstacle) notes.push(`${other.name} stays a separate worker, because ${obstacle}.`);
    return !obstacle;
  });
  notes.push(...noteOutsiders(store, main, specs));
  const others = [...processSpecs(main), ...siblings];
  const all = [main, ...others];
  const hidden = all.flatMap(({ environment }) =>
    Object.keys(environment).filter((name) => looksSecret(name, environment[name])),
  );
  const found = await collectSecrets(store, all, hidden);
  const secrets = Object.keys({ ...found.keys, ...found.values });
  const moved = Object.keys(found.values).join(", ");
  if (moved)
    notes.push(
      `The file omits the values of ${moved}, which look secret. The next deploy turns them into secrets. The worker's history still has them, so replace them afterwards.`,
    );
  if (!main.artifact)
    notes.push(
      `${main.name} will run in a copy of this directory. Files that it has written on the server stay where they are.`,
    );
  const visible = ({ environment }: WorkerSpec, inherited: Fields = {}) =>
    Object.fromEntries(
      Object.entries(environment).filter(
        ([name, it]) => !secrets.includes(name) && it !== inherited[name],
      ),
    );
  const { domains, ...site } = main.site ?? {};
  const own = { ...main, environment: {}, site: Object.keys(site).length > 0 ? site : undefined };
  // A deploy keeps `isolated`, and a directory on the server is not inside the new code.
  const mayHave = (it: string) => it !== "isolated" && (it !== "directory" || !!main.artifact);
  // The name `web` would give HTTP checks to a worker that may speak another protocol.
  const processes = { [main.site ? "web" : "main"]: processOf(own, main, mayHave) };
  for (const other of others) {
    const dependsOn = other.dependsOn.filter((name) => name !== main.name);
    const update = { ...other.update, rollBack: true, rollBackWindowMs: undefined };
    const spec = { ...other, dependsOn, update, environment: visible(other, main.environment) };
    const name = other.name.slice(main.name.length + 1);
    processes[name] = processOf(spec, other, (it) => it in processSchema.shape);
  }
  const keep = main.keep && joinKeepEntries(main.keep, main.keepTypes);
  const {
    discard,
    buildCommand: build,
    releaseCommand: release,
    backupCommand: backup,
    dumpCommand: dump,
  } = main;
  const exclude = record.exclude?.filter((pattern) => !/^\/?\.env$/.test(pattern));
  const shared = { domains, keep, discard, exclude, build, release, backup, dump };
  return { settings: { ...shared, environment: visible(main), secrets, processes }, notes };
}

/**
 * Returns the secrets that the app gets from the workers that this deploy takes over. A plain
 * variable that the file lists under `secrets` is stored as one. Throws a ControlError if values
 * conflict, or unless `mayDrop` is set, if a worker would lose something.
 */
export async function adoptWorkers(
  store: Store,
  file: AppFile,
  current: WorkerSpec | undefined,
  mayDrop: boolean,
): Promise<Record<string, string>> {
  const owned = current && isApp(current) ? [current, ...processSpecs(current)] : [];
  const added = [file.spec, ...processSpecs(file.spec)].filter(
    ({ name }) => !owned.some((it) => it.name === name),
  );
  if (added.length === 0) return {};
  const existing = await readSpecs(store);
  const pairs = added.flatMap((next) => {
    const before = existing.get(next.name);
    return before && !before.partOf ? [{ before, next }] : [];
  });
  const workers = [...owned.slice(0, 1), ...pairs.map(({ before }) => before)];
  const { keys, values } = await collectSecrets(store, workers, file.secrets);
  const losses = pairs.flatMap(({ before, next }) => {
    const lost = findLosses(before, next, { ...keys, ...values }).join(", ");
    return lost ? `${before.name} would lose ${lost}` : [];
  });
  if (losses.length > 0 && !mayDrop) {
    throw new ControlError(
      "conflict",
      `Cannot take over the existing workers: ${losses.join("; ")}`,
      {
        hint: "rename the process, or move the file away and run `portal init`, which writes it from their settings; to drop those instead, pass --replace",
      },
    );
  }
  const prepared = await prepareSecrets(store, file.spec.name, values);
  await prepared.save();
  return { ...prepared.secrets, ...keys };
}

/** Names the workers that run the app's code, but whose names keep them out of the app. */
function noteOutsiders(store: Store, main: WorkerSpec, specs: readonly WorkerSpec[]): string[] {
  const { name, artifact } = main;
  const remedy = "To update such a worker with the app, add it under `processes` and delete it.";
  if (store.app)
    return [`A token cannot see other workers that run this code, such as ${name}-cron. ${remedy}`];
  return specs
    .filter((it) => appOf(it.name) !== name && !isApp(it) && !it.partOf && !isOneOffName(it.name))
    .filter((it) => artifact && it.artifact?.sha256 === artifact.sha256)
    .map((it) => `${it.name} runs the same release, but is not part of the app. ${remedy}`);
}

/** Says why a sibling cannot become a process of the app. */
function findObstacle(other: WorkerSpec, main: WorkerSpec): string | undefined {
  const isCommand = other.kind === "service" && /\.(build|release)$/.test(other.name);
  if (isCommand || /^[^.]+\.(web$|main$|.*\.)/.test(other.name))
    return "a process cannot have its name";
  if (main.dependsOn.includes(other.name))
    return `${main.name} depends on it, so it must start first`;
  if (hasOwnData(other, main.dataOf ?? main.name)) return "it has its own kept data";
  if (other.releaseCommand) return "it has its own release command";
  if (other.backupCommand) return "it has its own backup command";
  if (!other.artifact && main.artifact) return "it has no deployed code";
  const fields = [
    "directory",
    "user",
    ...(other.buildCommand ? (["buildCommand"] as const) : []),
  ] as const;
  const field = fields.find((it) => other[it] !== main[it]);
  return field && `it has another \`${field}\``;
}

function hasOwnData({ name, keep, dataOf }: WorkerSpec, owner: string): boolean {
  return Boolean(keep?.length || dataOf) && (dataOf ?? name) !== owner;
}

function findLosses(before: WorkerSpec, next: RequestedSpec, secrets: Fields): string[] {
  const holdings = (spec: RequestedSpec, variables?: Fields) => [
    ...[spec.site?.domains ?? [], spec.site?.redirects ?? []]
      .flat()
      .map((it) => `the domain ${it}`),
    ...(spec.expose ? [`port ${spec.expose.port}`] : []),
    ...(spec.dumpCommand ? ["its dump command"] : []),
    ...(spec.keep ?? []).map((it) => `the kept path ${it}`),
    ...Object.keys({ ...spec.environment, ...spec.configuration, ...variables }).map(
      (it) => `the variable ${it}`,
    ),
  ];
  const kept = holdings(next, secrets);
  const lost = holdings(before).filter((it) => !kept.includes(it));
  // A process may have the name of an unrelated worker by accident.
  if (next.partOf && !isDeepStrictEqual(before.run, next.run)) lost.push("its command");
  if (before.schedule && before.schedule.cron !== next.schedule?.cron) lost.push("its schedule");
  return hasOwnData(before, next.dataOf ?? next.name) ? [...lost, "its kept data"] : lost;
}

/**
 * Merges the workers' secrets. `keys` has those that are stored, and `values` those of `wanted`
 * that are only plain variables so far. Each worker has its own keys, so the values are compared.
 */
async function collectSecrets(
  store: Store,
  workers: readonly WorkerSpec[],
  wanted: readonly string[],
) {
  const keys: Record<string, string> = Object.assign(
    {},
    ...workers.toReversed().map((it) => it.secrets),
  );
  const values: Record<string, string> = {};
  for (const name of new Set([...Object.keys(keys), ...wanted])) {
    const holders = workers.filter(
      (it) => (it.secrets[name] ?? it.environment[name]) !== undefined,
    );
    const stored = [...new Set(holders.flatMap((it) => it.secrets[name] ?? []))];
    const plain = holders.flatMap((it) => (it.secrets[name] ? [] : (it.environment[name] ?? [])));
    const read =
      stored.length > 0 && stored.length + plain.length > 1
        ? await store.readKeys(stored)
        : { entries: [] };
    if (new Set([...plain, ...read.entries.map(textOf)]).size > 1) {
      const names = holders.map((it) => it.name).join(" and ");
      throw new ControlError(
        "conflict",
        `${names} have different values of ${name}, but an app has one set of secrets`,
        {
          hint: "give them the same value, or rename one, with `portal worker set NAME --secret-file FILE`",
        },
      );
    }
    if (stored.length === 0 && plain[0] !== undefined) values[name] = plain[0];
  }
  return { keys, values };
}

/** Returns the settings of `spec` that differ from the defaults, which depend on `original`'s addresses. */
function processOf(spec: WorkerSpec, original: WorkerSpec, mayHave: (field: string) => boolean) {
  const { name, run, count, schedule } = spec;
  const { update } = workerSpecSchema.parse({ name, run, update: { deadlineMs: 60_000 } });
  const defaults = workerSpecSchema.parse({
    ...{ name, run, kind: schedule ? "job" : "service", schedule: schedule && { cron: "-" } },
    update: updateOf({ ...original, update: { ...update, order: undefined } }),
    whenCutOff: mayKeepServing(original) ? undefined : "stop",
  });
  const edits = editsBetween(defaults, spec).filter(
    ([[field = ""], value]) => value !== undefined && mayHave(field) && !reservedFields.test(field),
  );
  const line =
    "shell" in run ? run.shell.replace(/^exec /, "") : "command" in run && run.command.join(" ");
  const short = line && isDeepStrictEqual(runOf(line), run) ? line : run;
  if (edits.length === 0 && count === 1 && short === line) return line;
  return edits.reduce(edited, { run: short, ...(count !== 1 && { count }) });
}
