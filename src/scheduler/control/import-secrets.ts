// Stores variables as the secrets of a worker, each under secrets/WORKER/VARIABLE@ID.
//
// A key is never overwritten. A changed value gets a new key, and therefore starts a generation that
// is checked and rolled back like any other. An interrupted import does not affect the worker.

import { randomBytes } from "node:crypto";
import { findValueProblem } from "../agent/environment.ts";
import type { Store } from "../store/store.ts";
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

/** Recognizes an imported secret, also while no generation refers to it. */
export function isImportedSecret(key: string): boolean {
  return /^secrets\/[^/]+\/\w+@[0-9a-f]{12}$/.test(key);
}
