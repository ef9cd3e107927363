// Runs the Go toolchain for the modules in go/. All builds use the same settings, so that shared
// packages such as the standard library are compiled only once.
import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** The flags omit debug information to save build time. The generated code is unaffected. */
const buildFlags = ["-mod=readonly", "-trimpath", "-gcflags=all=-dwarf=false", "-ldflags=-s -w"];
/**
 * Compiler processes are short-lived, so infrequent garbage collection saves time and costs little
 * memory.
 */
const settings = { CGO_ENABLED: "0", GOWORK: "off", GOGC: "800", GOMEMLIMIT: "1500MiB" };

/** Returns the directory of a module in go/. An absolute path is returned unchanged. */
export function goSources(module) {
  return resolve(fileURLToPath(new URL("./go", import.meta.url)), module);
}

/**
 * Builds the package `target` in a module in go/. If `output` ends in ".test", it builds the
 * package's tests.
 */
export function goBuild(module, target, output, flags = []) {
  // The e2e tag selects the variant of etcd's `common` suite that starts server processes.
  const verb = output.endsWith(".test") ? ["test", "-c", "-vet=off", "-tags=e2e"] : ["build"];
  go(module, [...verb, ...buildFlags, ...flags, "-o", output, target]);
}

/**
 * Downloads a module's dependencies. GOMAXPROCS is raised because it limits Go's concurrent
 * downloads.
 */
export function goDownload(module) {
  go(module, ["mod", "download"], { GOMAXPROCS: "16" });
}

/**
 * Returns the source directory of a third-party module, at the version that `pinnedIn` requires.
 * Downloads it if necessary.
 */
export function goModuleFolder(foreign, pinnedIn) {
  return JSON.parse(go(pinnedIn, ["mod", "download", "-json", foreign])).Dir;
}

/**
 * Copies a third-party module, and overwrites it with the files in the `_overlay` directory of
 * `pinnedIn`. Returns the copy's path, which is removed when the process exits. Go's own -overlay
 * flag cannot replace files in the module cache.
 */
export function goOverlaidCopy(foreign, pinnedIn) {
  const source = goModuleFolder(foreign, pinnedIn);
  const copy = mkdtempSync(join(tmpdir(), `portal-go-${pinnedIn}-`));
  process.on("exit", () => rmSync(copy, { recursive: true, force: true }));
  cpSync(source, copy, { recursive: true });
  // The copy inherits the read-only modes of the module cache.
  for (const name of readdirSync(copy, { recursive: true })) chmodSync(join(copy, name), 0o700);
  cpSync(join(goSources(pinnedIn), "_overlay"), copy, { recursive: true });
  return copy;
}

/** Runs Go in a module's directory and returns its stdout. Throws if Go fails. */
function go(module, args, env = {}) {
  const { error, status, stdout } = spawnSync("go", args, {
    cwd: goSources(module),
    stdio: ["ignore", "pipe", "inherit"],
    encoding: "utf8",
    env: { ...process.env, ...settings, ...env },
  });
  if (error?.code === "ENOENT") {
    throw new Error(
      "go was not found. Install Go 1.26 or newer, which the interop suites need to build external programs.",
    );
  }
  if (status !== 0) throw new Error(`go ${args.join(" ")} failed (see above)\n${stdout}`);
  return stdout;
}
