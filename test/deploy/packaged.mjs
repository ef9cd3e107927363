// Builds the standalone executable once for all the test files of a run.
import { execFileSync } from "node:child_process";
import { basename, join } from "node:path";
import { inject } from "vitest";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";

/** Returns a directory with the output of `npm run package`. Callers must not change it. */
export function packaged() {
  return buildOnce(join(inject("sharedFolder"), "package"), (out) =>
    execFileSync(process.execPath, [join(root, "tools/package.mjs"), "--out", out], {
      stdio: "pipe",
    }),
  );
}

/** Builds the Debian package, and returns the command that installs it where `out` is /shared. */
export function buildDeb(out, revision) {
  const flags = ["--from", packaged(), "--out", out, "--revision", revision, "--compress", "none"];
  const path = execFileSync(process.execPath, [join(root, "deploy/debian/build.mjs"), ...flags]);
  return `dpkg --no-triggers --install /shared/${basename(String(path).trim())}`;
}
