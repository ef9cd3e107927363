// Generates the pages of docs/reference/ from the built code, and the benchmark tables from their results.
//
//     npm run docs               rewrites the pages
//     npm run docs -- --check    writes nothing, and fails if a page is stale
//
// Both forms fail if a public name has no description.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { publishedFile, readResults } from "../../bench/support/results-file.mjs";
import { ensureBuilt } from "../build.mjs";
import { root } from "../support.mjs";
import { layouts } from "./benchmark-layouts.mjs";
import { fillTables } from "./benchmark-tables.mjs";

/**
 * Each page has a module NAME-page.mjs, whose `blocks` function returns its Markdown blocks. The
 * module may also export `subpages`, which returns the blocks of each page in the directory NAME, and
 * `problems`, which returns a message for each missing description.
 */
const pages = [
  "flags",
  "commands",
  "metrics",
  "errors",
  "portal-yaml",
  "worker-fields",
  "rest-routes",
  "api",
];
const notice = "<!-- Generated from the code by `npm run docs`. Do not edit. -->";

const { check } = parseArgs({ options: { check: { type: "boolean" } } }).values;
const results = readResults(publishedFile);
for (const [page, tables] of Object.entries(layouts))
  update(page, fillTables(readFileSync(join(root, page), "utf8"), tables, results));
ensureBuilt();
const { appFileSchema } = await import("./app-file-schema.mjs");
update("portal.schema.json", `${JSON.stringify(appFileSchema(), null, 2)}\n`);
for (const name of pages) {
  // The modules import from dist/, so they can only be loaded after the build.
  const { blocks, subpages, problems } = await import(`./${name}-page.mjs`);
  update(`docs/reference/${name}.md`, textOf(await blocks()));
  if (subpages) updateDirectory(`docs/reference/${name}`, await subpages());
  for (const message of (await problems?.()) ?? []) reportProblem(message);
}

function textOf(blocks) {
  return `${[notice, ...blocks].join("\n\n")}\n`;
}

function updateDirectory(directory, topics) {
  if (!check) mkdirSync(join(root, directory), { recursive: true });
  for (const [topic, blocks] of Object.entries(topics))
    update(`${directory}/${topic}.md`, textOf(blocks));
  for (const file of readdirSync(join(root, directory)))
    if (file.endsWith(".md") && !(basename(file, ".md") in topics))
      reportProblem(`${directory}/${file} is no longer generated. Delete it.`);
}

function update(page, text) {
  const file = join(root, page);
  if (existsSync(file) && readFileSync(file, "utf8") === text) return;
  if (check) {
    reportProblem(`${page} is stale. Run \`npm run docs\` and commit the result.`);
  } else {
    writeFileSync(file, text);
    console.log(`wrote ${page}`);
  }
}

function reportProblem(message) {
  console.error(message);
  process.exitCode = 1;
}
