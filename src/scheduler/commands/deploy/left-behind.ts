// Finds the workers that a change leaves behind with old code or an old value of a secret. Each
// worker has its own code and secrets unless it is a process of an app, so a site's nightly job
// would otherwise keep running last month's code on today's database.

import { releaseId } from "../../shared/model/artifact.ts";
import { DependencyGraph } from "../../shared/model/dependency-graph.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { appOf, isOneOffName } from "../../shared/model/names.ts";
import { isApp, processSpecs } from "../../shared/model/processes.ts";
import { revisionRecordSchema, workerRecordSchema } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { recordsUnder, textOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";

/** What a command has given the worker. */
export interface Given {
  readonly code: boolean;
  /** The variables whose secrets were set or removed. */
  readonly secrets: readonly string[];
}

/** Returns a warning for each such worker, and then the remedy. `spec` is the changed worker's. */
export async function findLeftBehind(
  store: Store,
  spec: WorkerSpec,
  given: Given,
): Promise<string[]> {
  if (!given.code && given.secrets.length === 0) return [];
  const { name } = spec;
  const { entries } = await store.read([prefixes.workers, `${prefixes.revisions}${name}/`]);
  const records = recordsUnder(entries, prefixes.workers, workerRecordSchema);
  const graph = new DependencyGraph(records.map((record) => record.spec));
  const revisions = recordsUnder(entries, prefixes.revisions, revisionRecordSchema);
  const releases = new Set(revisions.map((revision) => revision.spec.artifact?.sha256));
  const own = new Set([spec, ...processSpecs(spec)].map((it) => it.name));
  const warnings: string[] = [];
  for (const { spec: other } of records) {
    if (other.partOf || own.has(other.name) || isOneOffName(other.name)) continue;
    const { artifact } = other;
    const hadSameCode = artifact !== undefined && releases.has(artifact.sha256);
    const isDependency = hadSameCode && graph.findDependent(other.name, (it) => it === name);
    const isSibling =
      isDependency ||
      (hadSameCode && isApp(spec) && !isApp(other) && other.name.startsWith(`${name}-`)) ||
      appOf(other.name) === appOf(name) ||
      (other.dataOf ?? other.name) === (spec.dataOf ?? name);
    if (!isSibling) continue;
    if (given.code && artifact && artifact.sha256 !== spec.artifact?.sha256) {
      const code = hadSameCode ? "still has the old code" : "has other code";
      const subject = isDependency ? `${name} depends on ${other.name}, which` : other.name;
      warnings.push(`Warning: ${subject} ${code} (release ${releaseId(artifact)}).`);
    }
    const stale = (await differingSecrets(store, spec, other, given.secrets)).join(", ");
    if (stale) warnings.push(`Warning: ${other.name} still has another value of ${stale}.`);
  }
  if (warnings.length === 0) return [];
  const remedy = isApp(spec)
    ? "list them under `processes` in portal.yaml"
    : "run `portal init`, which makes them one app with one release and one set of secrets";
  return [
    ...warnings,
    `This command changes only ${name}. Repeat it for the others, or ${remedy}.`,
  ];
}

/** Each worker stores a secret under its own key, so the values have to be compared. */
async function differingSecrets(
  store: Store,
  spec: WorkerSpec,
  other: WorkerSpec,
  variables: readonly string[],
): Promise<string[]> {
  const shared = variables.filter(
    (it) => Object.hasOwn(other.secrets, it) || Object.hasOwn(other.environment, it),
  );
  if (shared.length === 0) return [];
  const keys = shared.flatMap((it) => [spec.secrets[it], other.secrets[it]]);
  // A user can import hundreds of secrets, so they are read by directory.
  const directories = new Set(keys.flatMap((key) => key?.replace(/\w+@\w+$/, "") ?? []));
  // A value that the user may not read counts as different, unless the key is the same.
  const { entries } = await store.read([...directories]).catch(() => ({ entries: [] }));
  const values = new Map(entries.map((entry) => [entry.key, textOf(entry)]));
  const valueIn = ({ secrets, environment }: WorkerSpec, variable: string) =>
    values.get(secrets[variable] ?? "") ?? secrets[variable] ?? environment[variable];
  return shared.filter((it) => valueIn(spec, it) !== valueIn(other, it));
}
