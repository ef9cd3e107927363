// The file descriptors that server reflection serves, indexed by file name, symbol and extension
// number. If a symbol is declared twice, the first declaration wins.

import {
  decodeFileSet,
  encodeFile,
  type FileDescriptorProto,
  type FileInit,
  makeFile,
  standardFiles,
} from "../../../wire/file-descriptors.ts";
import { unusedName } from "../schema/proto-source.ts";

type Message = FileDescriptorProto["messageType"][number];
type Extension = FileDescriptorProto["extension"][number];

export class DescriptorPool {
  readonly #files = new Map<string, FileDescriptorProto>();
  readonly #encoded = new Map<string, Uint8Array>();
  /**
   * Maps the full name of each message, field, enum, enum value, service and method to its file.
   */
  readonly #symbols = new Map<string, FileDescriptorProto>();
  /** Maps a message name and then an extension number to the file that declares the extension. */
  readonly #extensions = new Map<string, Map<number, FileDescriptorProto>>();

  constructor() {
    for (const file of standardFiles()) this.#add(file);
  }

  /** Adds the files of a serialized google.protobuf.FileDescriptorSet. */
  addSet(bytes: Uint8Array): void {
    this.addAll(decodeFileSet(bytes));
  }

  /**
   * Adds files that were loaded together. File names are meaningful only within such a group. For
   * example, users/service.proto and orders/service.proto are both "service.proto" if loaded
   * separately, and a shared import may have two names. The pool therefore renames and deduplicates
   * files.
   */
  addAll(inits: readonly FileInit[]): void {
    const names = new Map<string, string>();
    const added: FileDescriptorProto[] = [];
    for (const original of inits.map(makeFile)) {
      const known = this.#findEquivalent(original);
      const name = known?.name ?? unusedName(original.name, (one) => this.#files.has(one));
      names.set(original.name, name);
      if (known !== undefined) continue;
      // Rename a copy, because the generated code still uses the original descriptor.
      const file = Object.assign(Object.create(Object.getPrototypeOf(original)), original, {
        name,
      });
      this.#add(file);
      added.push(file);
    }
    for (const file of added)
      file.dependency = file.dependency.map((name) => names.get(name) ?? name);
  }

  /**
   * Returns the known file that is equivalent to `file`, if any. That is either a file that
   * declares all of its symbols, or a file of the same name that shares some symbols, provided that
   * all of its services are known.
   */
  #findEquivalent(file: FileDescriptorProto): FileDescriptorProto | undefined {
    const declaringFileOf = ({ name }: { name: string }) =>
      this.#symbols.get(file.package === "" ? name : `${file.package}.${name}`);
    const declaringFiles = new Set(
      [...file.messageType, ...file.enumType, ...file.service, ...file.extension].map(
        declaringFileOf,
      ),
    );
    const sameName = this.#files.get(file.name);
    if (declaringFiles.size === 1) return [...declaringFiles][0];
    return declaringFiles.size === 0 ||
      (declaringFiles.has(sameName) && file.service.every(declaringFileOf))
      ? sameName
      : undefined;
  }

  #add(file: FileDescriptorProto): void {
    this.#files.set(file.name, file);
    const prefix = file.package === "" ? "" : `${file.package}.`;
    for (const message of file.messageType) this.#addMessage(prefix, message, file);
    for (const one of file.enumType) this.#addEnum(prefix, one, file);
    for (const one of file.extension) this.#addExtension(prefix, one, file);
    for (const service of file.service) {
      this.#addSymbol(prefix + service.name, file);
      for (const method of service.method) {
        this.#addSymbol(`${prefix}${service.name}.${method.name}`, file);
      }
    }
  }

  fileOf(name: string): FileDescriptorProto | undefined {
    return this.#files.get(name);
  }

  fileWith(symbol: string): FileDescriptorProto | undefined {
    return this.#symbols.get(symbol);
  }

  fileWithExtension(message: string, number: number): FileDescriptorProto | undefined {
    return this.#extensions.get(message)?.get(number);
  }

  /** Returns the extension numbers of a message, or undefined if the message is unknown. */
  extensionsOf(message: string): readonly number[] | undefined {
    const known = this.#extensions.get(message);
    if (known === undefined && !this.#symbols.has(message)) return undefined;
    return [...(known?.keys() ?? [])].sort((a, b) => a - b);
  }

  /**
   * Serializes a file and those of its transitive imports that are not in `sent`. Adds their names
   * to `sent`.
   */
  encodeWithImports(file: FileDescriptorProto, sent: Set<string>): Uint8Array[] {
    const found = [this.#encode(file)];
    sent.add(file.name);
    const visit = (name: string): void => {
      const dependency = this.#files.get(name);
      if (dependency === undefined || sent.has(name)) return;
      sent.add(name);
      found.push(this.#encode(dependency));
      dependency.dependency.forEach(visit);
    };
    file.dependency.forEach(visit);
    return found;
  }

  #encode(file: FileDescriptorProto): Uint8Array {
    let bytes = this.#encoded.get(file.name);
    if (bytes === undefined) {
      bytes = encodeFile(file);
      this.#encoded.set(file.name, bytes);
    }
    return bytes;
  }

  #addMessage(prefix: string, message: Message, file: FileDescriptorProto): void {
    const name = prefix + message.name;
    this.#addSymbol(name, file);
    for (const field of message.field) this.#addSymbol(`${name}.${field.name}`, file);
    for (const one of message.enumType) this.#addEnum(`${name}.`, one, file);
    for (const one of message.extension) this.#addExtension(`${name}.`, one, file);
    for (const nested of message.nestedType) this.#addMessage(`${name}.`, nested, file);
  }

  /** Indexes an enum. In protobuf, its values belong to the enclosing scope and not to the enum. */
  #addEnum(
    prefix: string,
    one: FileDescriptorProto["enumType"][number],
    file: FileDescriptorProto,
  ) {
    this.#addSymbol(prefix + one.name, file);
    for (const value of one.value) this.#addSymbol(prefix + value.name, file);
  }

  #addExtension(prefix: string, extension: Extension, file: FileDescriptorProto): void {
    this.#addSymbol(prefix + extension.name, file);
    const message = extension.extendee.replace(/^\./, "");
    const known = this.#extensions.get(message) ?? new Map<number, FileDescriptorProto>();
    if (!known.has(extension.number)) known.set(extension.number, file);
    this.#extensions.set(message, known);
  }

  #addSymbol(name: string, file: FileDescriptorProto): void {
    if (!this.#symbols.has(name)) this.#symbols.set(name, file);
  }
}
