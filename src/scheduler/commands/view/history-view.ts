// Builds a worker's history: its generations and the differences between them.

import { withShownCutOff } from "../../shared/changes/compat/shown-cut-off.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import {
  type EventRecord,
  eventRecordSchema,
  revisionRecordSchema,
} from "../../shared/model/records.ts";
import { recordOf, recordsUnder } from "../../shared/store/record.ts";
import type { Entry, Store } from "../../shared/store/store.ts";
import type { EventView, GenerationView, HistoryView } from "../api/api.ts";
import { visibleChanges } from "./visible-changes.ts";

const maxChanges = 20;

/** Returns the worker's history, or undefined if the worker does not exist. */
export async function readHistory(store: Store, name: string): Promise<HistoryView | undefined> {
  const { entries } = await store.read([keys.worker(name), `${prefixes.revisions}${name}/`]);
  if (!entries.some(({ key }) => key === keys.worker(name))) return undefined;
  const revisions = recordsUnder(entries, prefixes.revisions, revisionRecordSchema);
  const last = revisions.at(-1)?.generation;
  const generations = revisions.map(({ hasChosenOrder: _, ...revision }, index): GenerationView => {
    const before = revisions[index - 1];
    return {
      ...revision,
      spec: withShownCutOff(revision.spec),
      isCurrent: revision.generation === last,
      changes: before ? visibleChanges(before.spec, revision.spec).slice(0, maxChanges) : [],
    };
  });
  return { name, generations: generations.reverse() };
}

export function eventView(entry: Entry): EventView | undefined {
  const record: EventRecord | undefined = recordOf(eventRecordSchema, entry);
  return record && { id: entry.key.slice(prefixes.events.length), ...record };
}
