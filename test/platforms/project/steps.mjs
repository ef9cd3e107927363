// The steps that main.mjs and the Next.js route share.
import process from "node:process";
import { runJob } from "./job.mjs";

/** Runs a step, and resolves to the member's log and the number of threads that it started. */
export async function runStep(step, folder, flags) {
  if (step === "libraries") {
    await (await import("./libraries.mjs")).useLibraries(folder);
    return "done";
  }
  let threads = 0;
  process.on("worker", () => threads++);
  const lines = await runJob(step, folder, flags);
  return [...lines, `threads: ${threads}`, "done"].join("\n");
}
