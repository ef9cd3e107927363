// Entry point of each worker thread. It imports the worker's module, and calls its default export
// if that is a function.

import { pathToFileURL } from "node:url";
import { workerData } from "node:worker_threads";
import { worker } from "./index.ts";
import { type ThreadData, threadDataKey } from "./thread-link.ts";

const { module }: ThreadData = workerData[threadDataKey];
process.argv[1] = module;
const { default: main } = await import(pathToFileURL(module).href);
// A function with more parameters is not a main function. It may be the request handler of a web
// framework.
if (typeof main === "function" && main.length <= 1) {
  // Keep the event loop alive. Otherwise Node would exit a thread that only awaits the worker's
  // abort signal.
  const waiting = setInterval(() => {}, 0x7fff_ffff);
  await main(worker);
  clearInterval(waiting);
}
