// Finds the tests that a changed file can affect. A file depends on its imports and on any program,
// page or directory that it names in a string, transitively. In case of doubt, a test is considered
// affected.
import { posix } from "node:path";
import { isTestCode, isTestFile, kindOf } from "./kinds.mjs";

/** Files that every test depends on. */
const foundations =
  /^(?:package(?:-lock)?\.json|tsconfig\.|vitest\.config\.|proto\/|tools\/(?:build|codegen))/;
const program = "src/main.ts";
const page = "src/dashboard/page";
const maxNearestTests = 3;
const isCode = (path) => /\.(?:tsx?|[mc]?js|md)$/.test(path);

/** Returns the `tests` that depend on any of the `changed` files, which may have been deleted. */
export function testsReaching(changed, tests, repository) {
  if (changed.length === 0) return [];
  if (changed.some((path) => foundations.test(path))) return tests;
  const graph = graphOf(repository, changed);
  const reaching = new Set(graph.usersOf(changed, tests));
  return tests.filter((test) => reaching.has(test));
}

/**
 * Returns the tests of one file, which are those that are named after it. If there are none, it
 * returns a few of the tests that reach the file, from the closest directory that has any. It
 * prefers the tests that start no program, and then those with the shortest import chain.
 */
export function testsOf(path, tests, repository) {
  const namesakes = testsNamedAfter(path, tests);
  if (namesakes.length > 0) return namesakes;
  const graph = graphOf(repository, [path]);
  for (let folder = posix.dirname(path); ; folder = posix.dirname(folder)) {
    const inside = tests.filter((test) => folder === "." || test.startsWith(`${folder}/`));
    const users = graph.usersOf([path], inside).filter((user) => inside.includes(user));
    const light = users.filter((test) => kindOf(test) !== "process");
    if (users.length > 0 || folder === ".")
      return (light.length > 0 ? light : users).slice(0, maxNearestTests);
  }
}

/** Returns a test file itself, and for `x.ts` the tests `x.test.ts`, `x.member.test.ts` and so on. */
export function testsNamedAfter(path, tests) {
  const stem = path.replace(/\.\w+$/, "");
  return tests.filter((test) => test.startsWith(`${stem}.`));
}

/**
 * Reports whether `tests` would run outdated code from dist/ even if Vitest loaded the sources.
 * Programs and threads always start from the bundles. `changed` lists the inputs that are newer.
 */
export function needsBuild(tests, changed, repository) {
  if (changed.some((path) => !/^(?:src|sim)\b/.test(path))) return true;
  if (tests.some((test) => kindOf(test) === "process")) return true;
  const graph = graphOf(repository, []);
  const bundled = [...graph.reachedFrom(tests)].flatMap((path) => graph.bundledBy(path));
  const reached = graph.reachedFrom(bundled);
  return changed.some((path) => reached.has(path));
}

const graphs = new WeakMap();

/** Returns a graph that includes `paths`. It is reused unless one of them has been deleted. */
function graphOf(repository, paths) {
  const deleted = paths.filter((path) => !repository.files.includes(path));
  if (deleted.length > 0) return new Graph(repository, deleted);
  if (!graphs.has(repository)) graphs.set(repository, new Graph(repository, []));
  return graphs.get(repository);
}

class Graph {
  #files;
  #repository;
  #exports;
  #edges = new Map();
  /** The files other than tests at any depth below each directory. */
  #filesByFolder = new Map();

  constructor(repository, deleted) {
    this.#files = new Set([...repository.files, ...deleted]);
    this.#repository = repository;
    this.#exports = JSON.parse(repository.read("package.json")).exports;
    for (const path of this.#files) {
      if (isTestFile(path)) continue;
      for (let end = path.indexOf("/"); end >= 0; end = path.indexOf("/", end + 1)) {
        const folder = path.slice(0, end);
        if (!this.#filesByFolder.has(folder)) this.#filesByFolder.set(folder, []);
        this.#filesByFolder.get(folder).push(path);
      }
    }
  }

  /** Returns `paths` and everything that they depend on. */
  reachedFrom(paths) {
    const reached = new Set(paths);
    for (const path of reached) for (const next of this.#usedBy(path)) reached.add(next);
    return reached;
  }

  /** Returns `paths`, their users, the users of those and so on, as far as `tests` reach them. */
  usersOf(paths, tests) {
    const unseen = this.reachedFrom(tests);
    const levels = [];
    for (let level = paths; level.length > 0; ) {
      levels.push(level);
      const used = new Set(level);
      for (const path of level) unseen.delete(path);
      level = [...unseen].filter((path) => this.#usedBy(path).some((next) => used.has(next)));
    }
    return levels.flat();
  }

  /** Returns the sources of the threads and modules that a file loads from dist/. */
  bundledBy(path) {
    if (!isCode(path)) return [];
    const text = this.#repository.read(path);
    const found = (pattern) => [...text.matchAll(pattern)].map(([, name]) => name);
    const threads = found(/\bthreadEntry\(\s*"([^"]+)"/g).map((name) => `src/${name}.ts`);
    const modules = isTestCode(path) ? found(/"((?:portal-kv|[./]*dist\/)[^"]*)"/g) : [];
    return [...threads, ...modules.flatMap((name) => this.#resolve(name, path))];
  }

  #usedBy(path) {
    if (!this.#edges.has(path))
      this.#edges.set(path, [
        ...this.#named(path),
        ...this.#implied(path),
        ...this.bundledBy(path),
      ]);
    return this.#edges.get(path);
  }

  /** Returns the dependencies that cannot be seen in the file's text. */
  #implied(path) {
    if (path === program) return this.#below("src/launch");
    if (path === "src/scheduler/agent/traffic/forwarder-supervisor.ts")
      return ["src/scheduler/agent/forwarder-process.ts"];
    if (path === "src/scheduler/agent/guard/guard-supervisor.ts")
      return ["src/scheduler/agent/guard-process.ts"];
    if (path === "src/scheduler/agent/instance/create-instances.ts")
      return this.#below("src/scheduler/worker");
    if (path.startsWith("bin/")) return [program];
    if (/^test\/dashboard\/.*\.process\./.test(path)) return [program, ...this.#below(page)];
    if (kindOf(path) === "process") return [program];
    if (path === "test/released/releases.mjs") return this.#below("test/released");
    return [];
  }

  #named(path) {
    // Build scripts are skipped. They name every source, and a change to them selects all tests
    // anyway.
    if (!isCode(path) || foundations.test(path)) return [];
    // This file names the command, but only process tests run it.
    const isCommand = (name) => path === "src/io/installation.ts" && name.startsWith("bin/");
    const text = this.#repository.read(path).replace(/^(?:import|export) type [^;]*;/gm, "");
    const names = [...text.matchAll(/"([\w./-]*\w)\/?"/g)].map(([, name]) => name);
    // These tools and their tests name sources as data, without running them.
    const isData = (name) =>
      /^tools\/(?:test|tidy|mutation)\//.test(path) && !/^\.|^tools\//.test(name);
    return [...new Set(names)]
      .filter((name) => !isData(name) && !isCommand(name))
      .flatMap((name) => this.#resolve(name, path));
  }

  #resolve(name, from) {
    const entry = this.#exports[name.replace(/^portal-kv/, ".")]?.default;
    const places = entry ? [entry] : [posix.join(from, "..", name), name];
    return places.flatMap((place) => {
      const path = posix.normalize(place).replace(/^dist\//, "");
      const file = [path, path.replace(/\.js$/, ".ts")].find((one) => this.#files.has(one));
      if (file !== undefined) return [file];
      // A bare word that happens to match a directory name rarely refers to it.
      const mayBeFolder = name.includes("/") || ["bin", "docs", "examples"].includes(name);
      const readsFolders = isTestCode(from) && (!from.startsWith("src/") || name.startsWith(".."));
      return mayBeFolder && readsFolders ? this.#below(path) : [];
    });
  }

  #below(folder) {
    return this.#filesByFolder.get(folder) ?? [];
  }
}
