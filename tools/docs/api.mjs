// `npm run docs:api` builds the API reference with TypeDoc: a website for all entry points in
// dist/api, and the manual's page for the main one.
//
// TypeDoc needs the compiler API of TypeScript 6, so it is installed on demand from the lockfile in
// typedoc/. It reads the built declarations, which contain exactly what the package publishes.
// Unexported types are left to test/released/public-types.mjs, which knows the exceptions.
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import { installedFromLock } from "../../test/platforms/downloads.mjs";
import { ensureBuilt } from "../build.mjs";
import { withSlashes } from "../platform.mjs";
import { fail, root, say } from "../support.mjs";

const settings = join(root, "tools/docs/typedoc");
const marker = "\n<!-- `npm run docs:api` generates the rest of this page. -->\n";
/** Sections that only repeat what a signature shows. */
const repetitions =
  /^#{4,} (?:(?:Type )?Parameters|Returns|Inherited from|Implementation of|Overrides)\n(?:(?!#|\*\*\*).*\n)*/gm;

ensureBuilt();
// This module imports a package, so it can only be loaded after the install above.
const { entries } = await import("../../test/released/exports.mjs");
const require = createRequire(installedFromLock(settings));
const { Application, Converter } = require("typedoc");

await writeManualPage();
await buildWebsite();

async function writeManualPage() {
  const out = join(root, "node_modules/.cache/portal/api");
  const typedoc = await Application.bootstrapWithPlugins({
    options: join(settings, "markdown.json"),
    plugin: [require.resolve("typedoc-plugin-markdown")],
    entryPoints: [withSlashes(entries.find(({ name }) => name === "portal-kv").types)],
    out,
  });
  // The native protocol's messages would need pages of their own.
  typedoc.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) =>
    project.removeReflection(project.getChildByName("Native")),
  );
  await generate(typedoc);
  const page = join(root, "docs/reference/api.md");
  const [introduction] = readFileSync(page, "utf8").split(marker);
  const body = readFileSync(join(out, "api.md"), "utf8").replace(repetitions, "");
  writeFileSync(page, `${introduction}${marker}\n${body.replace(/ +$/gm, "").trim()}\n`);
}

async function buildWebsite() {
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
  await generate(typedoc);
  say(`open ${relative(".", join(out, "index.html"))} in a browser`);
}

async function generate(typedoc) {
  const project = await typedoc.convert();
  if (project) {
    typedoc.validate(project);
    await typedoc.generateOutputs(project);
  }
  if (!project || typedoc.logger.hasErrors() || typedoc.logger.hasWarnings())
    fail("Cannot build the API reference: TypeDoc reported the problems above.");
}
