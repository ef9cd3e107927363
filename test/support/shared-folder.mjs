// A global setup that gives the test files of a project one directory for what they build once and
// share. Tests get its path from `inject("sharedFolder")`.
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onExit } from "./on-exit.mjs";

export default function setup(project) {
  const folder = mkdtempSync(join(tmpdir(), "portal-shared-"));
  project.provide("sharedFolder", folder);
  return onExit(["rm", "-rf", folder]).run;
}
