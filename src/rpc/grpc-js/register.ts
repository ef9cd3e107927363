// "portal-kv/grpc-js/register": from here on, whoever loads @grpc/grpc-js in this thread gets the layer.
//
// It takes the place of the package's main file as that is loaded, and leaves the name's resolution alone. So it works for
// `import` and `require` alike and for every copy in node_modules, needs no loader thread, and libraries that read the
// package's version or patch it for tracing still find it.

import { createRequire } from "node:module";
import * as names from "./names.ts";

const mainFile = /[\\/]@grpc[\\/]grpc-js[\\/]build[\\/]src[\\/]index\.js$/;

// Both are the same for every path.
const { cache, extensions } = createRequire(process.execPath);

const early = Object.values(cache).find((one) => one?.loaded && mainFile.test(one.filename));
if (early !== undefined) {
  process.emitWarning(
    `${early.filename} was loaded before portal-kv/grpc-js/register, and stays in use. Start with: node --require portal-kv/grpc-js/register`,
  );
}

const loadScript = extensions[".js"];
extensions[".js"] = (module, file) => {
  if (!mainFile.test(file)) return loadScript(module, file);
  // A plain object: tracing and tests replace its functions.
  module.exports = Object.defineProperty({ ...names }, "__esModule", { value: true });
};
