// Vitest hooks for test files whose tests run in order on one shared fixture. Call them where you
// would call `beforeAll`.
import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach } from "vitest";
import { onExit } from "./on-exit.mjs";

/**
 * Returns the path of a directory that exists while the suite runs. It is removed after the
 * `afterAll` hooks that follow this call, or when the process exits.
 */
export function useFolder(name) {
  const folder = join(tmpdir(), `portal-${name}-${randomBytes(3).toString("hex")}`);
  let removal;
  beforeAll(() => {
    mkdirSync(folder, { mode: 0o700 });
    removal = onExit(["rm", "-rf", folder]);
  });
  afterAll(() => removal?.run());
  return folder;
}

/**
 * Skips the rest of the suite once a test has failed, because each test builds on the earlier ones.
 * With `firstOnly`, the tests build only on the first.
 */
export function skipAfterFailure({ firstOnly = false } = {}) {
  let started = 0;
  let failed;
  beforeEach(({ task, skip, onTestFailed }) => {
    skip(failed !== undefined, `it depends on "${failed}"`);
    if (firstOnly && started++ > 0) return;
    onTestFailed(() => {
      failed = task.name;
    });
  });
}

/** Prints the text that `explain` returns or resolves to after each failed test of the suite. */
export function logOnFailure(explain) {
  beforeEach(({ onTestFailed }) => onTestFailed(async () => console.log(await explain())));
}
