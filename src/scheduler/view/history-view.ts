// Builds a worker's history: its generations and the differences between them.

import { isDeepStrictEqual } from "node:util";
import { releaseId } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import { type EventRecord, eventRecordSchema, revisionRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { Entry, Store } from "../store/store.ts";
import type { EventView, GenerationView, HistoryView } from "../transfer/api.ts";

const maxChanges = 20;
const maxText = 200;

/** Returns the worker's history, or undefined if the worker does not exist. */
export async function readHistory(store: Store, name: string): Promise<HistoryView | undefined> {
  const { entries } = await store.read([keys.worker(name), `${prefixes.revisions}${name}/`]);
  if (!entries.some(({ key }) => key === keys.worker(name))) return undefined;
  const revisions = entries
    .filter(({ key }) => key.startsWith(prefixes.revisions))
    .map((entry) => recordOf(revisionRecordSchema, entry))
    .filter((record) => record !== undefined);
  const last = revisions.at(-1)?.generation;
  const generations = revisions.map((revision, index): GenerationView => {
    const before = revisions[index - 1];
    return {
      ...revision,
      isCurrent: revision.generation === last,
      changes: before ? differences(before.spec, revision.spec, "").slice(0, maxChanges) : [],
    };
  });
  return { name, generations: generations.reverse() };
}

/**
 * Returns one line for each field that differs, such as `run.command: ["node","a.js"] ->
 * ["node","b.js"]`.
 */
export function differences(before: unknown, after: unknown, path: string): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  if (path === "artifact.sha256") {
    const [from, to] = [before, after].map((sha256) => releaseId({ sha256: String(sha256) }));
    return [`release: ${from} -> ${to}`];
  }
  if (!isPlain(before) || !isPlain(after))
    return [`${path}: ${excerpts(before, after).join(" -> ")}`];
  const names = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...names].flatMap((name) =>
    differences(before[name], after[name], path === "" ? name : `${path}.${name}`),
  );
}

export function eventView(entry: Entry): EventView | undefined {
  const record: EventRecord | undefined = recordOf(eventRecordSchema, entry);
  return record && { id: entry.key.slice(prefixes.events.length), ...record };
}

function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Shortens two long values to the part where they begin to differ. */
function excerpts(before: unknown, after: unknown): string[] {
  const [a = "none", b = "none"] = [before, after].map((value) => JSON.stringify(value));
  let common = 0;
  while (common < a.length && a[common] === b[common]) common++;
  const from = common < maxText ? 0 : common - maxText / 4;
  return [a, b].map((json) => {
    const [head, tail] = [from > 0, json.length > from + maxText].map((is) => (is ? "..." : ""));
    return `${head}${json.slice(from, from + maxText)}${tail}`;
  });
}
