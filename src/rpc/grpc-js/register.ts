// The entry point `portal-kv/grpc-js/register`. Once it is loaded, any code in this thread that
// loads @grpc/grpc-js gets Portal's layer instead.
//
// It replaces the package's main file at load time and does not change module resolution. It
// therefore works for both `import` and `require`, covers every copy in node_modules, and needs no
// loader thread. Libraries that read the package's version or patch it for tracing still find the
// package.

import { ownRequire } from "../../base/own-require.ts";
import * as names from "./exports.ts";

const mainFile = /[\\/]@grpc[\\/]grpc-js[\\/]build[\\/]src[\\/]index\.js$/;

// The module cache and the extension hooks are shared by all modules.
const { cache, extensions } = ownRequire();

const early = Object.values(cache).find((one) => one?.loaded && mainFile.test(one.filename));
if (early !== undefined) {
  process.emitWarning(
    `${early.filename} was loaded before portal-kv/grpc-js/register, and stays in use. Start with: node --require portal-kv/grpc-js/register`,
  );
}

const loadScript = extensions[".js"];
extensions[".js"] = (module, file) => {
  if (!mainFile.test(file)) return loadScript(module, file);
  // Export a plain object, because tracing libraries and tests replace its functions.
  module.exports = Object.defineProperty({ ...names }, "__esModule", { value: true });
};
