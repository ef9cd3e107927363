// The entry point of a password worker on a machine without the native bcrypt addon.

import { setPriority } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import { compareSync, hashSync } from "bcryptjs";
import type { BcryptJob } from "./password-workers.ts";

try {
  if (workerData.niceness > 0) setPriority(0, workerData.niceness);
} catch {
  // The thread then competes with the others on equal terms.
}

parentPort?.on("message", (job: BcryptJob) => {
  const password = Buffer.from(job.password).toString();
  const result = job.kind === "hash" ? hashSync(password, job.cost) : isMatch(password, job.hash);
  parentPort?.postMessage({ result });
});

function isMatch(password: string, hash: string): boolean {
  try {
    return compareSync(password, hash);
  } catch {
    return false; // The hash is malformed.
  }
}
