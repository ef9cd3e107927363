// Extracts the details of a .proto file that reflection needs but the protobufjs parser discards.

import type protobuf from "protobufjs";

export interface FileOutline {
  /** "proto2", "proto3", or an edition such as "2023". */
  syntax: string;
  /**
   * The paths of `import public` statements, as written. A file that imports this one also imports
   * them.
   */
  readonly publicImports: Set<string>;
  /** File-level features, such as `{ field_presence: "IMPLICIT" }`. */
  readonly features: Record<string, string>;
  /** Maps the camelCase name of each oneof to its name as written. */
  readonly oneofNames: Map<string, string>;
}

/** Returns the outline of a file. The text must already have been parsed successfully. */
export function outlineOf(text: string, library: typeof protobuf): FileOutline {
  const outline: FileOutline = {
    syntax: "proto2",
    publicImports: new Set(),
    features: {},
    oneofNames: new Map(),
  };
  const { next } = library.tokenize(text, false);
  let words: string[] = [];
  let depth = 0;
  for (let token = next(); token !== null; token = next()) {
    if (token === '"' || token === "'") {
      words.push(next() ?? "");
      next();
    } else if (token === "{" || token === "}" || token === ";") {
      const [first, second = "", third = "", fourth = ""] = words;
      if (first === "oneof") outline.oneofNames.set(library.util.camelCase(second), second);
      if (depth === 0) {
        if (first === "syntax" || first === "edition") outline.syntax = third;
        if (first === "import" && second === "public") outline.publicImports.add(third);
        if (first === "option" && /^features\.\w+$/.test(second))
          outline.features[second.slice("features.".length)] = fourth;
      }
      depth += { "{": 1, "}": -1, ";": 0 }[token];
      words = [];
    } else words.push(token);
  }
  return outline;
}
