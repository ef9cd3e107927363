// Transfers up to 0.5.0 write no mark, so only the history shows what their tokens have supplied.
// They also accepted changes that no agent could isolate. Such a change was usually rolled back in
// full, and must not stop the app now. This file therefore follows the individual values.

import { targetOf } from "../../../shared/changes/worker-history.ts";
import { keys, prefixes } from "../../../shared/model/keys.ts";
import { processSpecs } from "../../../shared/model/processes.ts";
import { revisionRecordSchema } from "../../../shared/model/records.ts";
import { variableFields } from "../../../shared/model/spec-edits.ts";
import { markKeyOf } from "../../../shared/model/token-marks.ts";
import type { WorkerSpec } from "../../../shared/model/worker-spec.ts";
import { parseKnownPart, textOf } from "../../../shared/store/record.ts";
import type { Entry } from "../../../shared/store/store.ts";

const codeFields = [
  "artifact",
  "run",
  "buildCommand",
  "releaseCommand",
  "backupCommand",
  "dumpCommand",
] as const;

/**
 * The mark that preserves such a finding, because the history is pruned. It is newer than the token's
 * values, so it applies to every generation.
 */
export const lateMark = JSON.stringify({ isLate: true });

const maxNamesShown = 5;

/** Maps the values that a token has supplied to the generation in which it did. */
type Supplied = ReadonlyMap<string, number>;

/**
 * Returns the cause and the remedy if the generation has a token's value. `entries` include the
 * history of the worker and of its app, and `revision` is the generation's entry among them.
 */
export function describeUnmarkedValues(
  spec: WorkerSpec,
  revision: Entry | undefined,
  entries: readonly Entry[],
): string | undefined {
  // This saves parsing the history for each start of a worker that never had a token.
  if (!entries.some((entry) => textOf(entry).includes('"by":"token '))) return undefined;
  const stored = (revision && parseKnownPart(revisionRecordSchema, revision))?.spec ?? spec;
  const worker = stored.partOf ?? stored.name;
  const history = entries.filter(
    ({ key, createRevision }) =>
      key.startsWith(`${prefixes.revisions}${worker}/`) &&
      createRevision <= (revision?.createRevision ?? Number.POSITIVE_INFINITY),
  );
  const values = valuesOf(stored);
  const found = [...suppliedToLast(history)].filter(([value]) => values.includes(value));
  const generation = found[0]?.[1];
  if (generation === undefined) return undefined;
  const names = found.slice(0, maxNamesShown).map(([value]) => value.split("=")[0]);
  return `a deploy token has set ${names.join(", ")} of ${worker}, so it runs only isolated. Start the agent with --isolate-apps. Alternatively, replace each of those values, or accept them with \`portal del ${keys.revision(worker, generation)}\`, and then run \`portal del ${markKeyOf(worker)}\``;
}

/** A value is a token's from the generation in which it introduces it, for as long as it is kept. */
function suppliedToLast(history: readonly Entry[]): Supplied {
  const byGeneration = new Map<number | undefined, Supplied>();
  const ofOperator = new Set<string>();
  let last: Supplied = new Map();
  for (const revision of history.flatMap((it) => parseKnownPart(revisionRecordSchema, it) ?? [])) {
    // The oldest generation of a pruned history does not show what its author has changed.
    const isKnown = byGeneration.size > 0 || revision.reason === "created";
    const isOfToken = isKnown && revision.by.startsWith("token ");
    const restored = byGeneration.get(targetOf(revision));
    const supplied = new Map<string, number>();
    for (const value of valuesOf(revision.spec)) {
      const introduced = isOfToken && !ofOperator.has(value) ? revision.generation : undefined;
      const generation = last.get(value) ?? restored?.get(value) ?? introduced;
      if (generation === undefined) ofOperator.add(value);
      else supplied.set(value, generation);
    }
    byGeneration.set(revision.generation, supplied);
    last = supplied;
  }
  return last;
}

/** Lists the values that decide which code runs, as NAME=JSON. */
function valuesOf(main: WorkerSpec): string[] {
  return [main, ...processSpecs(main)]
    .flatMap((spec) => [
      ...codeFields.map((field) => [field, spec[field]]),
      ...variableFields.flatMap((field) =>
        Object.entries(spec[field]).map(([name, value]) => [`${field}.${name}`, value]),
      ),
      ...[spec.checks.start, spec.checks.ready, spec.checks.live].map((check) => [
        "checks",
        check && "command" in check.probe ? check.probe.command : undefined,
      ]),
    ])
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${JSON.stringify(value)}`));
}
