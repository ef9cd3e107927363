// Builds a worker's history: its generations and the differences between them.

import { isDeepStrictEqual } from "node:util";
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
  if (!isPlain(before) || !isPlain(after)) return [`${path}: ${text(before)} -> ${text(after)}`];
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

function text(value: unknown): string {
  const json = value === undefined ? "none" : JSON.stringify(value);
  return json.length > maxText ? `${json.slice(0, maxText)}...` : json;
}
