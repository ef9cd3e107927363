// Runs bcrypt in JavaScript, for programs without the native addon.

import { compareSync, hashSync } from "bcryptjs";

export type BcryptJob =
  | { readonly kind: "hash"; readonly password: Uint8Array | string; readonly cost: number }
  | { readonly kind: "compare"; readonly password: Uint8Array | string; readonly hash: string };

/** Returns the hash of the password, or whether the password matches the hash. */
export function runInJavaScript(job: BcryptJob): string | boolean {
  const password =
    typeof job.password === "string" ? job.password : Buffer.from(job.password).toString();
  if (job.kind === "hash") return hashSync(password, job.cost);
  try {
    return compareSync(password, job.hash);
  } catch {
    return false; // The hash is malformed.
  }
}
