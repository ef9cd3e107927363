// Lists and reads a checkout's files, by their paths relative to its root.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const topFolders = ["src", "sim", "test", "tools", "bench", "bin", "docs", "examples", ".ci"];
const madeFolders = ["node_modules", "dist", ".cache", "generated", "target"];

export class Repository {
  #root;
  #texts = new Map();

  constructor(root) {
    this.#root = root;
    this.files = this.#list("").sort();
  }

  /** Returns a file's text as it was first read, or an empty string if it does not exist. */
  read(path) {
    if (!this.#texts.has(path)) {
      const file = join(this.#root, path);
      this.#texts.set(path, existsSync(file) ? readFileSync(file, "utf8") : "");
    }
    return this.#texts.get(path);
  }

  #list(folder) {
    return readdirSync(join(this.#root, folder), { withFileTypes: true }).flatMap((entry) => {
      const { name } = entry;
      if (!entry.isDirectory()) return [folder + name];
      const isOurs = folder === "" ? topFolders.includes(name) : !madeFolders.includes(name);
      return isOurs ? this.#list(`${folder}${name}/`) : [];
    });
  }
}
