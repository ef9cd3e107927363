// Access to Node's module loader that a user's bundler cannot see. webpack and Turbopack rewrite
// every `createRequire` call that they recognize, and esbuild leaves `import.meta` empty in
// CommonJS output. No other module of the library may use either.

import Module from "node:module";
import { resolve } from "node:path";

/**
 * Returns a `require` that finds the packages installed with Portal. In a user's bundle, it finds
 * those installed beside the bundle.
 */
export function ownRequire(): NodeJS.Require {
  const location = ownUrl() ?? resolve(process.argv[1] ?? "index.js");
  return Reflect.get(Module, "createRequire")(location);
}

/** Returns the URL of the file that contains this code, if it is known. */
export function ownUrl(): string | undefined {
  return import.meta.url;
}
