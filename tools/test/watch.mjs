// The watch mode of the test runner. Every run is a new runner process, so it sees added files,
// builds only if it must, and cannot take the watcher down. Vitest's own watch mode would run every
// test that imports a file, which for most files takes minutes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, watch } from "node:fs";
import { join, posix } from "node:path";
import { root, say } from "../support.mjs";
import { isTestFile } from "./kinds.mjs";
import { parseWords } from "./plan.mjs";
import { testsOf } from "./reach.mjs";
import { Repository } from "./repository.mjs";

/** An editor may need several file operations for one save. */
const settleMs = 50;

/** Runs tests after each save until the process is signalled. `words` are the runner's arguments. */
export function watchTests(words) {
  const hasPaths = parseWords(words).paths.length > 0;
  const passedOn = ["--length=short", ...words.filter((word) => word !== "--watch")];
  const announce = () => say("waiting for a file to be saved (Ctrl-C to exit)");
  const watcher = new SaveWatcher(root, async (saved, repository, signal) => {
    const tests = repository.files.filter(isTestFile);
    const files = hasPaths ? [] : saved.flatMap((path) => testsOf(path, tests, repository));
    if (!hasPaths && files.length === 0) return say(`no test depends on ${saved.join(", ")}`);
    const command = [join(root, "tools/test.mjs"), ...files, ...passedOn];
    const runner = spawn(process.execPath, command, { stdio: "inherit" });
    signal.addEventListener("abort", () => runner.kill());
    await once(runner, "exit");
    if (!signal.aborted) announce();
  });
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => watcher.close());
  if (hasPaths) watcher.restart();
  else announce();
}

/**
 * Calls `run(saved, repository, signal)` after files of a checkout were saved. Runs never overlap. A
 * save aborts the current run, which may hang, and the next run then gets the files of both.
 */
export class SaveWatcher {
  #repository;
  #run;
  #watchers = [];
  #touched = new Set();
  #untested = new Set();
  #timer;
  #current = new AbortController();
  #finished = Promise.resolve();

  constructor(folder, run) {
    this.#run = run;
    this.#scan(folder);
  }

  restart() {
    this.#current.abort();
    this.#current = new AbortController();
    const { signal } = this.#current;
    this.#finished = this.#finished.then(async () => {
      if (!signal.aborted) await this.#run([...this.#untested], this.#repository, signal);
      if (!signal.aborted) this.#untested.clear();
    });
  }

  close() {
    clearTimeout(this.#timer);
    for (const watcher of this.#watchers) watcher.close();
    this.#current.abort();
  }

  /** Watches each directory separately, because a recursive watch would include node_modules. */
  #scan(folder) {
    this.#repository = new Repository(folder);
    const outdated = this.#watchers;
    this.#watchers = this.#repository.folders
      .filter((path) => existsSync(join(folder, path)))
      .map((path) =>
        watch(join(folder, path), (_, name) => this.#touch(posix.join(path, `${name}`))),
      )
      // Windows reports the removal of a watched directory as an error.
      .map((watcher) => watcher.on("error", () => watcher.close()));
    for (const watcher of outdated) watcher.close();
  }

  #touch(path) {
    this.#touched.add(path);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#settle(), settleMs);
  }

  #settle() {
    const known = new Set(this.#repository.files);
    this.#scan(this.#repository.root);
    const saved = this.#repository.files.filter(
      (path) => (this.#touched.has(path) || !known.has(path)) && !isScratchFile(path),
    );
    this.#touched.clear();
    for (const path of saved) this.#untested.add(path);
    if (saved.length > 0) this.restart();
  }
}

/** Recognizes editors' swap and backup files, and logs, which may hold the watcher's own output. */
function isScratchFile(path) {
  return /^[.#]|(?:~|\.log|\.out|\.tsbuildinfo)$/.test(posix.basename(path));
}
