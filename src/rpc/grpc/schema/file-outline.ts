// What a .proto file says that the parser of protobufjs does not keep, and reflection has to tell.

import type protobuf from "protobufjs";

export interface FileOutline {
  /** "proto2", "proto3", or an edition such as "2023". */
  syntax: string;
  /** As written. They count as imported by whoever imports this file. */
  readonly publicImports: Set<string>;
  /** Those of the whole file: `{ field_presence: "IMPLICIT" }`. */
  readonly features: Record<string, string>;
  /** As written, by their camel case. */
  readonly oneofNames: Map<string, string>;
}

/** Of a text that has been parsed. */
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
