// The entry point of a bcrypt worker on a machine without the native bcrypt addon.

import { setPriority } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import { type BcryptJob, runInJavaScript } from "./bcrypt-job.ts";

try {
  if (workerData.niceness > 0) setPriority(0, workerData.niceness);
} catch {
  // The thread then competes with the others on equal terms.
}

parentPort?.on("message", (job: BcryptJob) => {
  parentPort?.postMessage({ result: runInJavaScript(job) });
});
