// Parses .proto files with all that they import. A file is parsed once, by whatever names, links or copies it is reached,
// and has one name that no other has.

import { resolve } from "node:path";
import type protobuf from "protobufjs";
import { parseTextFile } from "../../../base/text/decode-text-file.ts";
import { cannotLoad, type FoundFile, type ProtoFinder } from "./proto-finder.ts";
import { addDeclarations, isForGenerators, standardFile } from "./standard-files.ts";

/** One file as it was parsed. */
export interface ParsedFile extends FoundFile {
  readonly text: string;
  readonly packageName: string;
  /** From what it has written to the name of the file that was meant. */
  readonly imports: Map<string, string>;
}

export interface ParsedProto {
  readonly root: protobuf.Root;
  /** Without those that come with protobuf. */
  readonly files: readonly ParsedFile[];
}

/** Imports that lead on and on must end somewhere. */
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

  /** Throws a StatusError that names the file when one is missing or is not protobuf. */
  async parse(paths: readonly string[]): Promise<ParsedProto> {
    for (const path of paths) await this.#add(path, undefined);
    // A Map also visits what is added meanwhile.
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

  /** Returns the file's name. */
  async #add(wanted: string, importer: string | undefined): Promise<string> {
    const found = await this.#finder.find(wanted, importer);
    if (found !== undefined) {
      const file = this.#byPath.get(resolve(found.path)) ?? (await this.#read(found));
      this.#byPath.set(resolve(found.path), file);
      return file.name;
    }
    // One that was asked for by a path outside of all folders.
    if (importer !== undefined && this.#byName.has(wanted)) return wanted;
    const declarations = await standardFile(wanted, this.#protobuf);
    if (declarations === undefined) throw await this.#finder.notFound(wanted, importer);
    this.#standard.add(declarations);
    return wanted;
  }

  async #read({ path, name: wished }: FoundFile): Promise<ParsedFile> {
    if (this.#byName.size >= maxFiles) throw cannotLoad(path, `there are more than ${maxFiles}`);
    const text = parseTextFile(await this.#finder.read(path), path, withoutComments);
    const twin = this.#byText.get(text) ?? this.#versionOf(wished, text);
    if (twin !== undefined) return twin;
    const name = unusedName(wished, (one) => this.#byName.has(one));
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
    // Files that only import may be equal and mean different neighbours.
    if (text.includes("{")) this.#byText.set(text, file);
    return file;
  }

  /** A file of the same name that declares some of the same: the first counts, as with protoc. */
  #versionOf(name: string, text: string): ParsedFile | undefined {
    const known = this.#byName.get(name);
    if (known === undefined) return undefined;
    const declared = declaredBeside(this.#parse(name, text, new this.#protobuf.Root()));
    return declared.some((one) => this.#root.lookup(one.fullName)?.filename === name)
      ? known
      : undefined;
  }

  #parse(name: string, text: string, root: protobuf.Root): protobuf.IParserResult {
    // Its types do not mention the field.
    const parse = this.#protobuf.parse as typeof protobuf.parse & { filename: string | null };
    try {
      // Errors name it, and every type keeps it.
      parse.filename = name;
      const parsed = parse(text, root, { keepCase: this.#keepCase });
      // The parser forgets it at the first name that an edition reserves.
      for (const one of declaredBeside(parsed)) one.filename ??= name;
      return parsed;
    } catch (error) {
      throw cannotLoad(name, (error as Error).message);
    } finally {
      parse.filename = null;
    }
  }
}

/** All that its package holds so far. */
function declaredBeside({
  root,
  package: packageName,
}: protobuf.IParserResult): protobuf.ReflectionObject[] {
  return (packageName ? root.define(packageName) : root).nestedArray;
}

/** `wished`, or that in a folder with a number for its name. */
export function unusedName(wished: string, isTaken: (name: string) => boolean): string {
  let name = wished;
  for (let count = 2; isTaken(name); count++) name = `${count}/${wished}`;
  return name;
}

/** Lines keep their numbers. Comments may be in any code page, and two copies of a file may differ in them. */
function withoutComments(text: string): string {
  const parts = /"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|\/\/[^\n]*|\/\*[\s\S]*?(\*\/|$)/g;
  return text.replace(parts, (part, end) =>
    part[0] === "/" && end !== "" ? part.replace(/[^\n]+/g, " ") : part,
  );
}
