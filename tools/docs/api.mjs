// `npm run docs:api` builds the API reference with TypeDoc: a website for all entry points in
// dist/api.
//
// TypeDoc needs the compiler API of TypeScript 6, so it is installed on demand from the lockfile in
// typedoc/. It reads the built declarations, which contain exactly what the package publishes.
// Unexported types are left to test/released/public-types.mjs, which knows the exceptions.
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import { installedFromLock } from "../../test/platforms/downloads.mjs";
import { ensureBuilt } from "../build.mjs";
import { withSlashes } from "../platform.mjs";
import { fail, root, say } from "../support.mjs";

const settings = join(root, "tools/docs/typedoc");

ensureBuilt();
// This module imports a package, so it can only be loaded after the install above.
const { entries } = await import("../../test/released/exports.mjs");
const require = createRequire(installedFromLock(settings));
const { Application, Converter } = require("typedoc");

const out = join(root, "dist/api");
const typedoc = await Application.bootstrap({
  options: join(settings, "typedoc.json"),
  entryPoints: entries.map(({ types }) => withSlashes(types)),
  out,
});
// TypeDoc names a module after its file, but users know it by its import path.
typedoc.converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
  if (!reflection.parent.isProject()) return;
  const { fileName } = context.getSymbolFromReflection(reflection).declarations[0];
  reflection.name = entries.find(({ types }) => withSlashes(types) === fileName).name;
});
const project = await typedoc.convert();
if (project) {
  typedoc.validate(project);
  await typedoc.generateOutputs(project);
}
if (!project || typedoc.logger.hasErrors() || typedoc.logger.hasWarnings())
  fail("Cannot build the API reference: TypeDoc reported the problems above.");
say(`open ${relative(".", join(out, "index.html"))} in a browser`);
