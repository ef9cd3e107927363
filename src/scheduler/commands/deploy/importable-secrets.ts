// Decides which lines of a file such as .env become an app's secrets. Such a file usually comes from
// a development machine, so it never overrides what portal.yaml or Portal sets.

import { findWorker } from "../../shared/changes/find-worker.ts";
import { isApp } from "../../shared/model/processes.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { Store } from "../../shared/store/store.ts";

type Variables = WorkerSpec["environment"];
type Note = (line: string) => void;

/** Returns the values to import, and reports the others. `settings` are the app's, if it has any. */
export function importableSecrets(
  values: Variables,
  settings: Pick<WorkerSpec, "environment" | "processes"> | undefined,
  note: Note,
): Variables {
  const parts =
    settings && isApp(settings) ? [settings, ...Object.values(settings.processes ?? {})] : [];
  const reasonToSkip = (name: string) => {
    if (name === "PORT") return "which Portal assigns";
    if (parts.some(({ environment = {} }) => Object.hasOwn(environment, name)))
      return "which portal.yaml sets";
    if (name === "NODE_ENV" && /^(dev|development|local|test)$/i.test(values[name] ?? ""))
      return "because that mode shows stack traces to visitors; set it in portal.yaml if you need it";
    return undefined;
  };
  const imported: [string, string][] = [];
  for (const [name, value] of Object.entries(values)) {
    const reason = reasonToSkip(name);
    if (reason) note(`ignored: ${name}, ${reason}`);
    else imported.push([name, value]);
  }
  return Object.fromEntries(imported);
}

/** Applies the same rule to the values of --secret-file, if the worker is an app. */
export async function importableFor(
  store: Store,
  worker: string,
  values: Variables,
  note: Note,
): Promise<Variables> {
  if (Object.keys(values).length === 0) return values;
  const spec = (await findWorker(store, worker))?.record.spec;
  if (!spec || !isApp(spec)) return values;
  return importableSecrets(values, spec, (line) => note(`--secret-file: ${line}`));
}
