// Stores variables as the secrets of a worker, each under secrets/WORKER/VARIABLE@ID.
//
// A key is never overwritten. A changed value gets a new key, and therefore starts a generation that
// is checked and rolled back like any other. An interrupted import does not affect the worker.

import { randomBytes } from "node:crypto";
import { ControlError } from "../model/control-error.ts";
import { keys, prefixes } from "../model/keys.ts";
import { isApp } from "../model/processes.ts";
import { findValueProblem } from "../model/variable-value.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { textOf } from "../store/record.ts";
import { maxCommitSteps, type Store, unchangedEntry } from "../store/store.ts";

export interface SecretImport {
  /** The key of each variable, for the worker's `secrets`. */
  readonly secrets: Readonly<Record<string, string>>;
  /** Writes the values that are not stored yet. Call it before a worker refers to them. */
  save(): Promise<void>;
}

/** With values of the largest size, a commit still fits into a request of 1 MiB. */
const maxBytesPerCommit = 512 * 1024;
/** Transfer adds a condition for each secret that a token writes. */
const maxSecretsPerCommit = maxCommitSteps / 2;

/** Chooses the keys and writes nothing. Throws a ControlError if a value cannot be a variable. */
export async function prepareSecrets(
  store: Store,
  worker: string,
  variables: Readonly<Record<string, string>>,
): Promise<SecretImport> {
  const secrets = new Map<string, string>();
  const puts: { put: string; value: string }[] = [];
  const pairs = Object.entries(variables);
  const existing = pairs.length > 0 ? (await store.read([`secrets/${worker}/`])).entries : [];
  for (const [variable, value] of pairs) {
    const bytes = Buffer.from(value);
    const problem = findValueProblem(bytes);
    if (problem) {
      const hint = "change or remove that line of the file";
      throw new ControlError("invalid", `Cannot import ${variable}: its value ${problem}`, {
        hint,
      });
    }
    const prefix = `secrets/${worker}/${variable}@`;
    const stored = existing.find((it) => it.key.startsWith(prefix) && bytes.equals(it.value));
    const key = stored?.key ?? prefix + randomBytes(6).toString("hex");
    if (!stored) puts.push({ put: key, value });
    secrets.set(variable, key);
  }
  return {
    secrets: Object.fromEntries(secrets),
    async save() {
      const batch: typeof puts = [];
      for (const put of puts) {
        const isFull =
          batch.push(put) === maxSecretsPerCommit ||
          Buffer.byteLength(batch.map(({ value }) => value).join("")) > maxBytesPerCommit;
        if (isFull || put === puts.at(-1)) await store.commit([], batch.splice(0));
      }
    },
  };
}

/** Throws a ControlError if `spec` or one of its processes has one of `secrets` as a plain variable. */
export function refuseSecretsAsVariables(
  spec: Pick<WorkerSpec, "name" | "environment" | "processes">,
  secrets: readonly string[],
): void {
  const processes = Object.entries(spec.processes ?? {});
  for (const [path, settings] of [["", spec] as const, ...processes]) {
    const variable = secrets.find((it) => Object.hasOwn(settings.environment ?? {}, it));
    if (variable === undefined) continue;
    const field = `${path && `processes.${path}.`}environment.${variable}`;
    const message = `is a secret of ${spec.name}, and would become visible`;
    const set = isApp(spec)
      ? `\`portal secrets set ${variable}\``
      : `\`portal worker set ${spec.name} --secret-file FILE\``;
    const unset = isApp(spec)
      ? `secrets unset ${variable}`
      : `worker set ${spec.name} --unset ${variable} ${variable}=VALUE`;
    throw new ControlError("invalid", `The worker is invalid: ${field}: ${message}`, {
      fields: [{ field, message }],
      hint: `omit the variable, and change the secret with ${set}; if it is not secret, run \`portal ${unset}\``,
    });
  }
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
