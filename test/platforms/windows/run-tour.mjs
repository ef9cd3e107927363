// Runs the steps of tour.mjs on Windows. It prints one line of JSON for each step, and stops at the
// first failure.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { prepare, printed, steps } from "./tour.mjs";

/** This is longer than the timeout of `until`, whose error says what the step was waiting for. */
const stepTimeoutMs = 180_000;

await prepare();
for (const [title, step] of Object.entries(steps)) {
  const late = sleep(stepTimeoutMs).then(() => assert.fail("the step timed out"));
  const failure = await Promise.race([step(), late]).then(
    () => undefined,
    (error) => `${error.stack}\n${error.stdout ?? ""}\n${printed}`,
  );
  console.log(JSON.stringify({ title, failure }));
  if (failure !== undefined) process.exit(1);
}
process.exit(0);
