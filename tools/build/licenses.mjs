// Collects the licences of bundled packages, which must be distributed with their code.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";

const dashboardPackages = ["preact", "uplot"].map((name) => join(root, "node_modules", name));

/**
 * Returns the combined licence text of the dashboard's packages and the packages that contain
 * `files`.
 */
export function licensesOf(files) {
  const folderOf = (file) => /^[^\0]*\/node_modules\/(@[^/]+\/)?[^/.][^/]*/.exec(file)?.[0] ?? [];
  const folders = new Set([
    ...files.map(withSlashes).flatMap(folderOf),
    ...dashboardPackages.map(withSlashes),
  ]);
  return [...folders].map(licenseOf).sort().join("\n\n");
}

function licenseOf(folder) {
  const read = (name) => readFileSync(join(folder, name), "utf8").trim();
  const { name, version, license } = JSON.parse(read("package.json"));
  const texts = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && /^(licen[cs]e|notice|copyright)/i.test(entry.name))
    .map((entry) => read(entry.name));
  return [`==== ${name} ${version} (${license})`, ...texts].join("\n\n");
}
