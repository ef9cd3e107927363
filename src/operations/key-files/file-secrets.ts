// Finds the secrets of the workers that a file itself defines. The store cannot name them yet, for
// example when a whole cluster is imported into an empty one.

import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import type { ByteString } from "./byte-string.ts";
import type { KeyFile } from "./key-file.ts";

/** The store does not hold longer worker records. */
const maxRecordBytes = 2 * 1024 * 1024;

export function secretKeysInFile({ entries }: KeyFile): ReadonlySet<ByteString> {
  const secrets = new Set<ByteString>([keys.webhook]);
  for (const { key, value } of entries) {
    const isWorker = key.startsWith(prefixes.workers) || key.startsWith(prefixes.revisions);
    if (!isWorker || value.length > maxRecordBytes) continue;
    try {
      // Parsing the undecoded bytes yields the keys as byte strings.
      for (const secret of Object.values<string>(JSON.parse(value).spec.secrets))
        secrets.add(secret);
    } catch {
      // The record has no secrets, or it is malformed and no agent will run it.
    }
  }
  return secrets;
}
