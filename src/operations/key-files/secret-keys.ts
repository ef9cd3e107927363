// Determines which keys hold secrets, so that the dashboard can mask their values. A key is a secret
// if a worker names it under `secrets`, in its current generation or in one that is kept for
// rollbacks, or if it was imported as one. Portal's own records that hold a key or a password are
// secrets too, and so is the webhook's, because its URL often contains a token.
//
// Masking keeps secrets off the screen. It is not access control, which remains the store's job.
//
// Every lookup lists the workers with the user's own permissions, so its result is current. Only the
// specifications of workers that have changed are read again. A worker's revision records are written
// in the same transaction as the worker, so the worker's mod revision covers them too.

import { z } from "zod";
import { mapConcurrently } from "../../base/async/concurrently.ts";
import { latin1 } from "../../base/bytes.ts";
import { type Client, hasReason, type KeyValue } from "../../client/index.ts";
import { isImportedSecret } from "../../scheduler/shared/changes/import-secrets.ts";
import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import { nameLooksSecret } from "../../scheduler/shared/model/looks-secret.ts";

/** Limit on the reads that one request of a user has in flight. */
export const maxConcurrentReads = 32;

export interface Secrets {
  /** The store's revision up to which changes to workers are reflected. */
  readonly revision: number;
  has(key: Uint8Array): boolean;
}

/** Masks nothing. It serves requests for which the user has asked to see the values. */
export const noSecrets: Secrets = { revision: Number.POSITIVE_INFINITY, has: () => false };

const ownPrefixes = ["secrets/.", prefixes.certificates, prefixes.endpoints];

function isOwnSecret(key: string): boolean {
  return key === keys.webhook || ownPrefixes.some((prefix) => key.startsWith(prefix));
}

/** A user who may not read the workers cannot learn their secrets, so names decide instead. */
const secretsByName: Secrets = {
  revision: Number.POSITIVE_INFINITY,
  has: (key) => isOwnSecret(latin1(key)) || nameLooksSecret(latin1(key), "key"),
};

/** Only this field is parsed, so that records of other releases are understood too. */
const recordSchema = z.object({ spec: z.object({ secrets: z.record(z.string(), z.string()) }) });

interface WorkerSecrets {
  readonly modRevision: number;
  /** The keys, as latin1 strings. */
  readonly keys: readonly string[];
  /** False if the user who loaded this entry may not read the earlier generations. */
  readonly isComplete: boolean;
}

export class SecretKeys {
  /** One entry for each existing worker, by the key of its record. */
  #workers: ReadonlyMap<string, WorkerSecrets> = new Map();

  /** Returns the current secrets, as far as the user of `client` may know them. */
  async read(client: Client): Promise<Secrets> {
    const listing = await client
      .getAll({ prefix: prefixes.workers }, { keysOnly: true })
      .catch(undefinedIfDenied);
    if (!listing) return secretsByName;
    const workers = await mapConcurrently(listing.kvs, maxConcurrentReads, async (worker) => {
      const id = latin1(worker.key);
      const known = this.#workers.get(id);
      const isCurrent = known?.isComplete && known.modRevision === worker.modRevision;
      return [id, isCurrent ? known : await readWorkerSecrets(client, worker)] as const;
    });
    this.#workers = new Map(workers);
    const secrets = new Set(workers.flatMap(([, worker]) => worker.keys));
    const isSecret = (key: string) => secrets.has(key) || isImportedSecret(key) || isOwnSecret(key);
    return { revision: listing.revision, has: (key) => isSecret(latin1(key)) };
  }
}

async function readWorkerSecrets(client: Client, worker: KeyValue): Promise<WorkerSecrets> {
  const name = Buffer.from(worker.key.subarray(prefixes.workers.length)).toString();
  const [current, earlier] = await Promise.all([
    client.getAll(worker.key),
    client.getAll({ prefix: `${prefixes.revisions}${name}/` }).catch(undefinedIfDenied),
  ]);
  const found = [...current.kvs, ...(earlier?.kvs ?? [])].flatMap(secretsOfRecord);
  return {
    modRevision: worker.modRevision,
    keys: [...new Set(found)].map((key) => latin1(Buffer.from(key))),
    isComplete: earlier !== undefined,
  };
}

function secretsOfRecord(record: KeyValue): string[] {
  try {
    return Object.values(recordSchema.parse(JSON.parse(record.text)).spec.secrets);
  } catch {
    // The record has no secrets, or it is malformed and no agent will run it.
    return [];
  }
}

export function undefinedIfDenied(error: unknown): undefined {
  if (!hasReason(error, "permissionDenied")) throw error;
}
