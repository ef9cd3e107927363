// Stores variables as the secrets of a worker, each under secrets/WORKER/VARIABLE@ID.
//
// A key is never overwritten. A changed value gets a new key, and therefore starts a generation that
// is checked and rolled back like any other. An interrupted import does not affect the worker.

import { randomBytes } from "node:crypto";
import { findValueProblem } from "../agent/environment.ts";
import { keys, prefixes } from "../model/keys.ts";
import { textOf } from "../store/record.ts";
import { type Store, unchangedEntry } from "../store/store.ts";
import { ControlError } from "./control-error.ts";

export interface SecretImport {
  /** The key of each variable, for the worker's `secrets`. */
  readonly secrets: Readonly<Record<string, string>>;
  /** Writes the values that are not stored yet. Call it before a worker refers to them. */
  save(): Promise<void>;
}

/** Chooses the keys and writes nothing. Throws a ControlError if a value cannot be a variable. */
export async function prepareSecrets(
  store: Store,
  worker: string,
  variables: Readonly<Record<string, string>>,
): Promise<SecretImport> {
  const secrets = new Map<string, string>();
  const puts: { put: string; value: string }[] = [];
  for (const [variable, value] of Object.entries(variables)) {
    const bytes = Buffer.from(value);
    const problem = findValueProblem(bytes);
    if (problem) {
      const hint = "change or remove that line of the file";
      throw new ControlError("invalid", `Cannot import ${variable}: its value ${problem}`, {
        hint,
      });
    }
    const prefix = `secrets/${worker}/${variable}@`;
    const stored = (await store.read([prefix])).entries.find((entry) => bytes.equals(entry.value));
    const key = stored?.key ?? prefix + randomBytes(6).toString("hex");
    if (!stored) puts.push({ put: key, value });
    secrets.set(variable, key);
  }
  return {
    secrets: Object.fromEntries(secrets),
    async save() {
      for (const put of puts) await store.commit([], [put]);
    },
  };
}

/**
 * Deletes the imported secrets that no worker, generation or order mentions, and returns their
 * number. Those of a deleted worker stay, because its kept data may be encrypted with them.
 */
export async function pruneSecrets(store: Store): Promise<number> {
  const stored = (await store.read(["secrets/"])).entries;
  const { entries } = await store.read([prefixes.workers, prefixes.revisions, prefixes.orders]);
  // Searching the text also covers the records of a newer release.
  const used = new Set(
    entries.flatMap((entry) => textOf(entry).match(/(?<=")secrets\/[^"]+/g) ?? []),
  );
  let deleted = 0;
  for (const { key } of stored.filter(({ key }) => isImportedSecret(key) && !used.has(key))) {
    const worker = entries.find((entry) => entry.key === keys.worker(key.split("/")[1] ?? ""));
    if (worker && (await store.commit([unchangedEntry(worker)], [{ delete: key }])).committed)
      deleted++;
  }
  return deleted;
}

/** Recognizes an imported secret, also while no generation refers to it. */
export function isImportedSecret(key: string): boolean {
  return /^secrets\/[^/]+\/\w+@[0-9a-f]{12}$/.test(key);
}
