// The library imports this file before any CommonJS package. In ES module output, esbuild replaces
// the `require` of such packages with a function that throws unless a global `require` exists. This
// defines the global in exactly that case.
import Module from "node:module";

if (typeof require === "function") {
  try {
    require("node:path");
  } catch {
    globalThis.require = Reflect.get(Module, "createRequire")(import.meta.url);
  }
}
