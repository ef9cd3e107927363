// Finds the parts of a worker that have not received the current values of its variables and
// secrets. A change restarts the processes. It does not repeat the build, which may have embedded a
// value, or the release command, and it does not interrupt a scheduled run.

import type { Changed } from "../../shared/changes/worker-changes.ts";
import { readWorkerHistory, type WorkerHistory } from "../../shared/changes/worker-history.ts";
import { buildFailure, releaseKeyOf } from "../../shared/model/commands.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { isApp, processSpecs } from "../../shared/model/processes.ts";
import { variableFields } from "../../shared/model/spec-edits.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { Store } from "../../shared/store/store.ts";

/**
 * Returns the notices for a change, which name variables but no values. A deploy passes the `history`
 * that it has read. It is then notified of an outdated build even if it has changed no value itself.
 */
export async function findOldValues(
  store: Pick<Store, "read">,
  { record: { spec }, previous }: Changed,
  history?: WorkerHistory,
): Promise<string[]> {
  const before = previous?.spec ?? spec;
  const names = changedVariables(before, spec);
  if (!history && !names && hasSameBuild(before, spec)) return [];
  const notices = outdatedBuild(spec, history ?? (await readWorkerHistory(store, spec.name)));
  if (names && spec.releaseCommand && releaseKeyOf(spec) === releaseKeyOf(before))
    notices.push(`The release command does not run again for the change of ${names}.`);
  if (notices.length > 0) notices.push(remedyFor(spec));
  for (const name of names ? await runningSchedules(store, spec) : [])
    notices.push(`A run of ${name} is in progress, and finishes without the change of ${names}.`);
  return notices;
}

/** An agent keeps a build, so it has the values of the first generation in which it did not fail. */
function outdatedBuild(spec: WorkerSpec, { revisions, deployment }: WorkerHistory): string[] {
  if (!spec.buildCommand) return [];
  const outcomes = deployment ? [...deployment.history, deployment] : [];
  const unbuilt = outcomes
    .filter(({ state, message }) => state === "failed" && message.includes(buildFailure))
    .map(({ generation }) => generation);
  const built = revisions.find(
    (it) => hasSameBuild(it.spec, spec) && !unbuilt.includes(it.generation),
  );
  const names = built && changedVariables(built.spec, spec);
  if (!names) return [];
  return [
    `The build of ${spec.name} has not received the change of ${names}. Its output keeps any old value that it has embedded, as with NEXT_PUBLIC_* and VITE_*.`,
  ];
}

function remedyFor(spec: WorkerSpec): string {
  return isApp(spec)
    ? `If that matters, first check out the code of release ${spec.artifact?.sha256.slice(0, 12)}, because a rebuild deploys whatever is in your directory. Then run \`portal deploy --rebuild --app ${spec.name}\`, with --file if you deploy it from another file.`
    : `If that matters, change the command so that it runs again, for example by appending " # 2" with \`portal worker set ${spec.name} ${spec.buildCommand ? "--build" : "--release"} COMMAND\`.`;
}

async function runningSchedules(store: Pick<Store, "read">, spec: WorkerSpec): Promise<string[]> {
  const names = [spec, ...processSpecs(spec)].flatMap((it) => (it.schedule ? it.name : []));
  if (names.length === 0) return [];
  const runsOf = (name: string) => `${prefixes.claims}${name}/`;
  const { entries } = await store.read(names.map(runsOf));
  return names.filter((name) => entries.some(({ key }) => key.startsWith(runsOf(name))));
}

function hasSameBuild(a: WorkerSpec, b: WorkerSpec): boolean {
  const fields = ["buildCommand", "directory", "user"] as const;
  return a.artifact?.sha256 === b.artifact?.sha256 && fields.every((it) => a[it] === b[it]);
}

/** Returns the names as a list for a message. An imported secret has one key for each value. */
function changedVariables(a: WorkerSpec, b: WorkerSpec): string {
  const names = variableFields.flatMap((field) =>
    Object.keys({ ...a[field], ...b[field] }).filter((it) => a[field][it] !== b[field][it]),
  );
  return [...new Set(names)].sort().join(", ");
}
