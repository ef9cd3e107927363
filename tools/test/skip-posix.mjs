// A Vitest setup file for Windows. It skips the tests that posix-tests.mjs lists, and states why.
import { beforeEach } from "vitest";
import { withSlashes } from "../platform.mjs";
import { posixReason } from "./posix-tests.mjs";

beforeEach(({ task, skip }) => {
  const reason = posixReason(withSlashes(task.file.name), task.name);
  if (reason !== undefined) skip(`such tests need POSIX: ${reason}`);
});
