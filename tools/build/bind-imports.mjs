// A plugin that makes the command's CommonJS chunks import each other's constants once, at load time.
//
// Rolldown keeps imports live, so every use of another chunk's export calls a getter. Optimized code
// inlines that call, but a member that has just started pays for it, and for compiling the getters.
// An import stays live if its variable can change, or if the two chunks import each other.

import { posix } from "node:path";

const getter =
  /^Object\.defineProperty\(exports, "([\w$]+)", \{\s+enumerable: true,\s+get: function\(\) \{\s+return ([\w$]+);\s+\}\s+\}\);$/gm;
const constant = /^(?:const|(?:async )?function\*?|var(?= [\w$]+ = class\b)) ([\w$]+)/gm;
const chunkImport = /^const (require_\w+) = require\("(\.\/[^"]+)"\);$/gm;

export const bindImports = {
  name: "bind-imports",
  generateBundle(_, bundle) {
    const chunks = Object.values(bundle);
    const constants = new Map(chunks.map((chunk) => [chunk.fileName, exportConstants(chunk)]));
    const imports = new Map(chunks.map((chunk) => [chunk.fileName, chunk.imports]));
    for (const chunk of chunks) {
      let { code } = chunk;
      for (const [statement, namespace, path] of code.matchAll(chunkImport)) {
        const source = posix.join(posix.dirname(chunk.fileName), path);
        if (!loadedBy(source, imports).has(chunk.fileName))
          code = importConstants(code, statement, namespace, constants.get(source));
      }
      chunk.code = code;
    }
  },
};

/** Replaces the getters of a chunk's constants with plain properties, and returns their names. */
function exportConstants(chunk) {
  const declared = new Set(Array.from(chunk.code.matchAll(constant), ([, name]) => name));
  const exported = new Set();
  chunk.code = chunk.code.replace(getter, (statement, name, variable) => {
    // Some packages have helper functions that replace themselves at their first call.
    if (!declared.has(variable) || isReassigned(variable, chunk.code)) return statement;
    exported.add(name);
    return `exports.${name} = ${variable};`;
  });
  return exported;
}

function isReassigned(variable, code) {
  const name = variable.replaceAll("$", "\\$");
  return new RegExp(`${name} = (?<!(?:[\\w$.#]|const |let |var )${name} = )`).test(code);
}

/** Copies the `constants` that `code` uses from `namespace` into variables after `statement`. */
function importConstants(code, statement, namespace, constants) {
  const bindings = new Set();
  const bound = code.replace(new RegExp(`\\b${namespace}\\.([\\w$]+)`, "g"), (use, name) => {
    if (!constants.has(name)) return use;
    bindings.add(`${name}: ${namespace}$${name}`);
    return `${namespace}$${name}`;
  });
  return bound.replace(statement, () => `${statement} const {${[...bindings]}} = ${namespace};`);
}

/** Returns the files that loading `file` loads, including itself. */
function loadedBy(file, imports) {
  const files = new Set([file]);
  for (const next of files) for (const imported of imports.get(next) ?? []) files.add(imported);
  return files;
}
