// Parses .proto files and their transitive imports. Each file is parsed once, even if it is reached
// through different names, links or copies, and it gets a unique name.

import { resolve } from "node:path";
import type protobuf from "protobufjs";
import { parseTextFile } from "../../../base/text/decode-text-file.ts";
import { cannotLoad, type FoundFile, type ProtoFinder } from "./proto-finder.ts";
import { addDeclarations, isForGenerators, standardFile } from "./standard-files.ts";

/** A parsed file. */
export interface ParsedFile extends FoundFile {
  readonly text: string;
  readonly packageName: string;
  /** Maps each import path, as written, to the name of the file that it resolved to. */
  readonly imports: Map<string, string>;
}

export interface ParsedProto {
  readonly root: protobuf.Root;
  /** The parsed files, excluding the standard protobuf files. */
  readonly files: readonly ParsedFile[];
}

/** Maximum number of files, which bounds an endless chain of imports. */
const maxFiles = 20_000;

export class ProtoSource {
  readonly #keepCase: boolean;
  readonly #protobuf: typeof protobuf;
  readonly #finder: ProtoFinder;
  readonly #root: protobuf.Root;
  readonly #byName = new Map<string, ParsedFile>();
  readonly #byPath = new Map<string, ParsedFile>();
  readonly #byText = new Map<string, ParsedFile>();
  readonly #standard = new Set<Parameters<typeof addDeclarations>[1]>();

  constructor(keepCase: boolean, library: typeof protobuf, finder: ProtoFinder) {
    this.#keepCase = keepCase;
    this.#protobuf = library;
    this.#finder = finder;
    this.#root = new library.Root();
  }

  /**
   * Parses the files and their imports. Throws a StatusError that names the file if one is missing
   * or cannot be parsed.
   */
  async parse(paths: readonly string[]): Promise<ParsedProto> {
    for (const path of paths) await this.#add(path, undefined);
    // Iterating over a Map also visits entries added during the loop, so this follows imports
    // transitively.
    for (const { imports, path } of this.#byName.values()) {
      for (const written of imports.keys())
        imports.set(written, await this.#add(written.replaceAll("\\", "/"), path));
    }
    try {
      const nameOf = this.#keepCase ? String : this.#protobuf.util.camelCase;
      for (const declarations of this.#standard) addDeclarations(this.#root, declarations, nameOf);
      this.#root.resolveAll();
    } catch (error) {
      throw cannotLoad(paths.join(", "), `${(error as Error).message}. Is an import missing?`);
    }
    return { root: this.#root, files: [...this.#byName.values()] };
  }

  /** Finds and parses a file unless it is already known, and returns its name. */
  async #add(wanted: string, importer: string | undefined): Promise<string> {
    const found = await this.#finder.find(wanted, importer);
    if (found !== undefined) {
      const file = this.#byPath.get(resolve(found.path)) ?? (await this.#read(found));
      this.#byPath.set(resolve(found.path), file);
      return file.name;
    }
    // The import may refer to a file that was passed to `loadProto` by a path outside the include
    // directories.
    if (importer !== undefined && this.#byName.has(wanted)) return wanted;
    const declarations = await standardFile(wanted, this.#protobuf);
    if (declarations === undefined) throw await this.#finder.notFound(wanted, importer);
    this.#standard.add(declarations);
    return wanted;
  }

  async #read({ path, name: preferred }: FoundFile): Promise<ParsedFile> {
    if (this.#byName.size >= maxFiles)
      throw cannotLoad(path, `the limit of ${maxFiles} files has been reached`);
    const text = parseTextFile(await this.#finder.read(path), path, withoutComments);
    const duplicate = this.#byText.get(text) ?? this.#versionOf(preferred, text);
    if (duplicate !== undefined) return duplicate;
    const name = unusedName(preferred, (one) => this.#byName.has(one));
    const {
      package: packageName = "",
      imports = [],
      weakImports = [],
    } = this.#parse(name, text, this.#root);
    const needed = [...imports, ...weakImports].filter((one) => !isForGenerators(one));
    const file = {
      path,
      name,
      text,
      packageName,
      imports: new Map(needed.map((one) => [one, one])),
    };
    this.#byName.set(name, file);
    // Do not deduplicate files that contain only imports. Their text can be identical while the
    // imports resolve differently.
    if (text.includes("{")) this.#byText.set(text, file);
    return file;
  }

  /**
   * Returns an already parsed file that has the same name and declares some of the same symbols.
   * The first version wins, as with protoc.
   */
  #versionOf(name: string, text: string): ParsedFile | undefined {
    const known = this.#byName.get(name);
    if (known === undefined) return undefined;
    const declared = packageDeclarations(this.#parse(name, text, new this.#protobuf.Root()));
    return declared.some((one) => this.#root.lookup(one.fullName)?.filename === name)
      ? known
      : undefined;
  }

  #parse(name: string, text: string, root: protobuf.Root): protobuf.IParserResult {
    // protobufjs's type declarations omit `parse.filename`.
    const parse = this.#protobuf.parse as typeof protobuf.parse & { filename: string | null };
    try {
      // The parser includes this name in errors and records it on every type.
      parse.filename = name;
      const parsed = parse(text, root, { keepCase: this.#keepCase });
      // The parser loses the file name after the first reserved name in a file with an edition, so
      // restore it.
      for (const one of packageDeclarations(parsed)) one.filename ??= name;
      return parsed;
    } catch (error) {
      throw cannotLoad(name, (error as Error).message);
    } finally {
      parse.filename = null;
    }
  }
}

/** Returns everything declared so far in the parsed file's package. */
function packageDeclarations({
  root,
  package: packageName,
}: protobuf.IParserResult): protobuf.ReflectionObject[] {
  return (packageName ? root.define(packageName) : root).nestedArray;
}

/**
 * Returns `preferred` if that name is free, and otherwise prefixes it with a numbered directory,
 * such as "2/".
 */
export function unusedName(preferred: string, isTaken: (name: string) => boolean): string {
  let name = preferred;
  for (let count = 2; isTaken(name); count++) name = `${count}/${preferred}`;
  return name;
}

/**
 * Removes comments while preserving line numbers. Comments may use any character encoding, and two
 * copies of a file may differ only in their comments.
 */
function withoutComments(text: string): string {
  const parts = /"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|\/\/[^\n]*|\/\*[\s\S]*?(\*\/|$)/g;
  return text.replace(parts, (part, end) =>
    part[0] === "/" && end !== "" ? part.replace(/[^\n]+/g, " ") : part,
  );
}
