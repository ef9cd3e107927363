// Finds the tests that a changed file can affect. A file depends on its imports and on any program,
// page or directory that it names in a string, transitively. In case of doubt, a test is considered
// affected.
import { posix } from "node:path";
import { isTestCode, isTestFile, kindOf } from "./kinds.mjs";

/** Files that every test depends on. */
const foundations =
  /^(?:package(?:-lock)?\.json|tsconfig\.|vitest\.config\.|proto\/|tools\/(?:build|codegen))/;
const program = "src/main.ts";

/** Returns the `tests` that depend on any of the `changed` files, which may have been deleted. */
export function testsReaching(changed, tests, repository) {
  if (changed.length === 0) return [];
  if (changed.some((path) => foundations.test(path))) return tests;
  const graph = new Graph(new Set([...repository.files, ...changed]), repository);
  return tests.filter((test) => {
    const reached = new Set([test]);
    for (const path of reached) for (const next of graph.usedBy(path)) reached.add(next);
    return changed.some((path) => reached.has(path));
  });
}

class Graph {
  #files;
  #repository;
  #exports;
  #edges = new Map();
  /** The files other than tests at any depth below each directory. */
  #filesByFolder = new Map();

  constructor(files, repository) {
    this.#files = files;
    this.#repository = repository;
    this.#exports = JSON.parse(repository.read("package.json")).exports;
    for (const path of files) {
      if (isTestFile(path)) continue;
      for (let end = path.indexOf("/"); end >= 0; end = path.indexOf("/", end + 1)) {
        const folder = path.slice(0, end);
        if (!this.#filesByFolder.has(folder)) this.#filesByFolder.set(folder, []);
        this.#filesByFolder.get(folder).push(path);
      }
    }
  }

  usedBy(path) {
    if (!this.#edges.has(path))
      this.#edges.set(path, [...this.#named(path), ...this.#implied(path)]);
    return this.#edges.get(path);
  }

  /** Returns the dependencies that cannot be seen in the file's text. */
  #implied(path) {
    if (path === program) return this.#below("src/launch");
    if (path === "src/scheduler/agent/guard-supervisor.ts")
      return ["src/scheduler/agent/guard-process.ts"];
    if (path === "src/scheduler/instance/create-instances.ts")
      return this.#below("src/scheduler/worker");
    if (path.startsWith("bin/")) return [program];
    if (path.startsWith("test/") && kindOf(path) === "process") return [program];
    if (path === "src/dashboard/server/page-files.ts") return this.#below("src/dashboard/page");
    if (path === "test/released/releases.mjs") return this.#below("test/released");
    return [];
  }

  #named(path) {
    // Build scripts are skipped. They name every source, and a change to them selects all tests
    // anyway.
    if (!/\.(?:tsx?|[mc]?js|md)$/.test(path) || foundations.test(path)) return [];
    const text = this.#repository.read(path).replace(/^(?:import|export) type [^;]*;/gm, "");
    const names = [...text.matchAll(/"([\w./-]*\w)\/?"/g)].map(([, name]) => name);
    return [...new Set(names)].flatMap((name) => this.#resolve(name, path));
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
      return mayBeFolder && isTestCode(from) ? this.#below(path) : [];
    });
  }

  #below(folder) {
    return this.#filesByFolder.get(folder) ?? [];
  }
}
