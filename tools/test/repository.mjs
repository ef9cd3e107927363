// Lists a checkout's files, relative to its root, and finds the changed ones. Only the latter needs
// git.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const topFolders = ["src", "sim", "test", "tools", "bench", "bin", "docs", "examples", ".ci"];
const madeFolders = ["node_modules", "dist", ".cache", "generated", "target"];

export class Repository {
  /** The directories that were listed, starting with "" for the root. */
  folders = [];
  #texts = new Map();

  constructor(root) {
    this.root = root;
    this.files = this.#list("").sort();
  }

  /** Returns a file's text as it was first read, or an empty string if it does not exist. */
  read(path) {
    if (!this.#texts.has(path)) {
      const file = join(this.root, path);
      this.#texts.set(path, existsSync(file) ? readFileSync(file, "utf8") : "");
    }
    return this.#texts.get(path);
  }

  /**
   * Returns the files that were modified, added or deleted since this branch diverged from `since`,
   * which defaults to its upstream. Returns undefined if git cannot determine them.
   */
  changedFiles(since) {
    for (const other of since === undefined ? ["@{upstream}", "origin/HEAD", "HEAD"] : [since]) {
      const base = this.#git("merge-base", "--end-of-options", "HEAD", other)?.trim();
      if (base === undefined) continue;
      const edited = this.#git("diff", "-z", "--name-only", "--no-renames", base);
      const added = this.#git("ls-files", "-z", "--others", "--exclude-standard");
      if (edited === undefined || added === undefined) return undefined;
      return `${edited}${added}`.split("\0").filter(Boolean);
    }
    return undefined;
  }

  /** Returns all files that git does not ignore, or undefined without git. */
  versionedFiles() {
    const list = this.#git("ls-files", "-z", "--cached", "--others", "--exclude-standard");
    return list?.split("\0").filter(Boolean);
  }

  #git(...words) {
    // An unpacked archive may be inside an unrelated repository.
    if (!existsSync(join(this.root, ".git"))) return undefined;
    const { status, stdout } = spawnSync("git", words, { cwd: this.root, encoding: "utf8" });
    return status === 0 ? stdout : undefined;
  }

  #list(folder) {
    this.folders.push(folder);
    return readdirSync(join(this.root, folder), { withFileTypes: true }).flatMap((entry) => {
      const { name } = entry;
      if (!entry.isDirectory()) return [folder + name];
      const isOurs = folder === "" ? topFolders.includes(name) : !madeFolders.includes(name);
      return isOurs ? this.#list(`${folder}${name}/`) : [];
    });
  }
}
