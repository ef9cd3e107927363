// Builds dist/dashboard/ from src/dashboard/page: the main script, the scripts that it loads on
// demand, one style sheet, index.html and a gzipped copy of each. The scripts and the style sheet
// have content hashes in their names, so browsers can cache them indefinitely.
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";
import { fail, root } from "../support.mjs";

const from = join(root, "src/dashboard/page");
const to = join(root, "dist/dashboard");
/** The oldest browser versions that support `light-dark()`. */
const target = ["chrome123", "firefox120", "safari17.5"];

const files = bundle();
const nameOf = (ending) =>
  files.find(([name]) => name.startsWith("main-") && name.endsWith(ending))[0];
const index = readFileSync(join(from, "index.html"), "utf8")
  .replace("main.js", nameOf(".js"))
  .replace("main.css", nameOf(".css"));
files.push(["index.html", Buffer.from(index)]);
files.push(["icon.svg", readFileSync(join(from, "icon.svg"))]);
replaceFolder();

/** Returns the bundled files as `[name, content]` pairs. */
function bundle() {
  try {
    const { outputFiles } = buildSync({
      entryPoints: [join(from, "main.tsx")],
      outdir: to,
      entryNames: "[name]-[hash]",
      chunkNames: "[name]-[hash]",
      bundle: true,
      splitting: true,
      minify: true,
      format: "esm",
      target,
      jsx: "automatic",
      jsxImportSource: "preact",
      legalComments: "none",
      write: false,
    });
    return outputFiles.map(({ path, contents }) => [basename(path), Buffer.from(contents)]);
  } catch {
    return fail("esbuild reported errors (see above)");
  }
}

/**
 * Writes to a temporary directory and then swaps it in, so that a starting server never loads a
 * half-written page.
 */
function replaceFolder() {
  const fresh = `${to}.new`;
  rmSync(fresh, { recursive: true, force: true });
  mkdirSync(fresh, { recursive: true });
  for (const [name, body] of files) {
    writeFileSync(join(fresh, name), body);
    writeFileSync(join(fresh, `${name}.gz`), gzipSync(body, { level: 9 }));
  }
  rmSync(to, { recursive: true, force: true });
  renameSync(fresh, to);
}
