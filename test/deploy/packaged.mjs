// Builds the standalone executable once for all the parts of a run.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { root } from "../../tools/support.mjs";

let built;

/**
 * Returns a directory with the output of `npm run package`. Callers must not change it. Each process
 * has its own, so that several runs can share a checkout.
 */
export function packaged() {
  if (built) return built;
  const out = mkdtempSync(join(tmpdir(), "portal-package-"));
  process.on("exit", () => rmSync(out, { recursive: true, force: true }));
  execFileSync(process.execPath, [join(root, "tools/package.mjs"), "--out", out], {
    stdio: "pipe",
  });
  built = out;
  return out;
}

/** Builds the Debian package, and returns the command that installs it where `out` is /shared. */
export function buildDeb(out, revision) {
  const flags = ["--from", packaged(), "--out", out, "--revision", revision, "--compress", "none"];
  const path = execFileSync(process.execPath, [join(root, "deploy/debian/build.mjs"), ...flags]);
  return `dpkg --no-triggers --install /shared/${basename(String(path).trim())}`;
}
