// Gives read access to the files of a user's project. It reads them as text and runs nothing.

import { existsSync, statSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { isRecord, tryParseJson } from "../../../../base/encoding/try-parse-json.ts";
import { type Fields, ImportError } from "../../import/draft.ts";
import { matchFiles, readBytes } from "../../import/files.ts";

export class Project {
  readonly domains: readonly string[];
  /** The contents of package.json, which are empty if there is no such file. */
  readonly manifest: Fields;
  readonly #directory: string;

  /** Throws an ImportError if package.json is invalid. */
  constructor(directory: string, domains: readonly string[]) {
    this.#directory = directory;
    this.domains = domains;
    const manifest = tryParseJson(this.read("package.json") || "{}");
    if (!isRecord(manifest))
      throw new ImportError("package.json is not a valid JSON object; `npm pkg get` shows why");
    this.manifest = manifest;
  }

  /** Returns the relative paths that match a pattern, in which `*` stands for part of a name. */
  find(pattern: string): string[] {
    const full = join(this.#directory, pattern);
    return (pattern.includes("*") ? matchFiles(full) : [full])
      .filter(existsSync)
      .map((path) => relative(this.#directory, path).replaceAll(sep, "/"));
  }

  readonly has = (pattern: string) => this.find(pattern).length > 0;

  /** Returns the text of the matching files. Only ASCII matters, so any encoding is tolerated. */
  read(...patterns: string[]): string {
    return patterns
      .flatMap((pattern) => this.find(pattern))
      .map((file) => join(this.#directory, file))
      .filter((path) => statSync(path).isFile())
      .map((path) => readBytes(path)?.toString("latin1") ?? "")
      .map((text) => text.replace(/\0|\r|^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)/g, ""))
      .join("\n");
  }

  /** Returns a script of package.json, or "" if there is none. */
  script(name: string): string {
    const { scripts } = this.manifest;
    return isRecord(scripts) && typeof scripts[name] === "string" ? scripts[name].trim() : "";
  }

  /** Whether package.json lists the package, also if only for development. */
  readonly uses = (name: string) =>
    [this.manifest.dependencies, this.manifest.devDependencies].some(
      (packages) => isRecord(packages) && name in packages,
    );
}
