// Runs bcrypt in JavaScript, for programs without the native addon.

import { compareSync, hashSync } from "bcryptjs";

export type SecretJob =
  | { readonly secret: string; readonly cost: number }
  | { readonly secret: string; readonly hashed: string };

/** Returns the hash of the secret, or whether the secret matches `hashed`. */
export function runInJavaScript(job: SecretJob): string | boolean {
  if ("cost" in job) return hashSync(job.secret, job.cost);
  try {
    return compareSync(job.secret, job.hashed);
  } catch {
    return false; // The hash is malformed.
  }
}
