// A Vitest plugin that resolves imported sources to their compiled modules in dist/. Node loads
// those several times faster than Vitest can transform them, and they run without Vitest's import
// wrappers.

import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";

export function compiledModules(manifest) {
  // dist/ has bundles in place of these modules, and a bundle has its own copy of every class.
  const bundled = Object.values(manifest.exports)
    .flatMap((target) => /^\.\/dist\/(.*)\.js$/.exec(target.default)?.[1] ?? [])
    .concat("src/scheduler/agent/guard-process");
  return {
    name: "compiled-modules",
    enforce: "pre",
    resolveId(specifier, importer) {
      if (importer === undefined || !/^\..*\.ts$/.test(specifier)) return undefined;
      const name = withSlashes(relative(root, resolve(dirname(importer), specifier))).replace(
        /\.ts$/,
        "",
      );
      const compiled = withSlashes(join(root, "dist", `${name}.js`));
      return !bundled.includes(name) && existsSync(compiled) ? compiled : undefined;
    },
  };
}
