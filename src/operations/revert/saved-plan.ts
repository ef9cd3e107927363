// Holds a complete plan, with the values that it will write. Nothing is read from the history after
// that, so a compaction during the confirmation or the writes cannot leave a revert half done.

import { encodeUint64, readUint64 } from "../../base/bytes.ts";
import type { Action, Step } from "./plan-revert.ts";
import type { Spool } from "./spool.ts";

export interface SavedPlan {
  readonly counts: Readonly<Record<Action, number>>;
  /** Yields the steps in their original order. It can be called repeatedly. */
  steps(): AsyncGenerator<Step, void>;
}

/** A record consists of the length of these fields, the fields as JSON, and the value. */
type Fields = [action: Action, key: string, expected: number, lease: string, preview: string];
const fieldsStart = 8;

/** `spool` must be empty. A plan without values can only be listed. */
export async function savePlan(
  steps: AsyncIterable<Step>,
  spool: Spool,
  { omitsValues }: { readonly omitsValues: boolean },
): Promise<SavedPlan> {
  const counts = { create: 0, change: 0, delete: 0, changedSince: 0, leaseEnded: 0 };
  for await (const { action, key, expected, lease, preview, value } of steps) {
    counts[action]++;
    const fields: Fields = [action, key, expected, String(lease), preview];
    const json = Buffer.from(JSON.stringify(fields));
    spool.append(encodeUint64(json.length), json, ...(omitsValues ? [] : [value]));
    await spool.drain();
  }
  return { counts, steps: () => readSteps(spool) };
}

async function* readSteps(spool: Spool): AsyncGenerator<Step, void> {
  for await (const record of spool.records()) {
    const valueStart = fieldsStart + readUint64(record, 0);
    const fields: Fields = JSON.parse(record.toString("utf8", fieldsStart, valueStart));
    const [action, key, expected, lease, preview] = fields;
    const value = record.subarray(valueStart);
    yield { action, key, expected, lease: BigInt(lease), preview, value };
  }
}
