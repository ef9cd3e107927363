// Implements `require` for the chunks of the bundled CLI, with a V8 compile cache that persists
// between runs. The cache saves a third of a client command's run time. Node's own compile cache
// works neither on Node 20 nor in a single executable.

import { join } from "node:path";
import { Script } from "node:vm";
import type { CodeCache } from "./code-cache.ts";

export interface ChunkLoaderDependencies {
  readonly readChunk: (name: string) => Buffer;
  /** Loads any module that is not a chunk. */
  readonly require: (name: string) => unknown;
  readonly cache: CodeCache | undefined;
}

interface Module {
  exports: unknown;
}

/**
 * Delay before the cache is written. V8 compiles a function on its first call, so the delay lets
 * startup code get compiled.
 */
const saveDelayMs = 1000;

export class ChunkLoader {
  readonly #folder: string;
  readonly #dependencies: ChunkLoaderDependencies;
  readonly #modules = new Map<string, Module>();
  readonly #uncached: { name: string; source: Buffer; script: Script }[] = [];

  /** `folder` becomes `__dirname` in the chunks. */
  constructor({ folder }: { readonly folder: string }, dependencies: ChunkLoaderDependencies) {
    this.#folder = folder;
    this.#dependencies = dependencies;
  }

  /**
   * Runs the entry chunk, and saves the compile cache even if the process exits before the delay
   * has passed.
   */
  runMain(name: string): void {
    process.once("exit", () => this.saveCache());
    this.load(name);
  }

  /**
   * Runs a chunk on the first call and returns its exports. A chunk that threw runs again on the
   * next call.
   */
  load(name: string): unknown {
    const known = this.#modules.get(name);
    if (known !== undefined) return known.exports;
    const path = join(this.#folder, name);
    const run = this.#compile(name, path).runInThisContext();
    const module: Module = { exports: {} };
    this.#modules.set(name, module);
    try {
      run(module.exports, this.#require, module, path, this.#folder);
    } catch (error) {
      this.#modules.delete(name);
      throw error;
    }
    return module.exports;
  }

  /** Writes the compiled code of the chunks that were missing from the cache. */
  saveCache(): void {
    for (const { name, source, script } of this.#uncached.splice(0)) {
      this.#dependencies.cache?.write(name, source, () => script.createCachedData());
    }
  }

  /** A chunk stays listed until it is written, so that an exit in between still saves it. */
  async #saveInBackground(): Promise<void> {
    for (let next = this.#uncached[0]; next; next = this.#uncached[0]) {
      const { name, source, script } = next;
      await this.#dependencies.cache?.writeInBackground(name, source, () =>
        script.createCachedData(),
      );
      this.#uncached.shift();
    }
  }

  readonly #require = (name: string): unknown =>
    name.startsWith("./") ? this.load(name.slice(2)) : this.#dependencies.require(name);

  #compile(name: string, filename: string): Script {
    const { readChunk, cache } = this.#dependencies;
    const source = readChunk(name);
    const cachedData = cache?.read(name, source);
    const code = `(function (exports, require, module, __filename, __dirname) {${source}\n})`;
    const script = new Script(code, { filename, cachedData });
    if (cache !== undefined && (cachedData === undefined || script.cachedDataRejected)) {
      if (this.#uncached.length === 0)
        setTimeout(() => void this.#saveInBackground(), saveDelayMs).unref();
      this.#uncached.push({ name, source, script });
    }
    return script;
  }
}
