// The entry point of a thread that runs one bcrypt job in JavaScript, and then exits.

import { parentPort, workerData } from "node:worker_threads";
import { runInJavaScript } from "./secret-job.ts";

parentPort?.postMessage(runInJavaScript(workerData));
