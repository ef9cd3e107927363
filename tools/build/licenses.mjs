// Finds the bundled packages and collects their licences, which must be distributed with their code.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";
import { packageOwners } from "../tidy/layers.mjs";

/** Returns the combined licence text of the packages in `folders`. */
export function licensesOf(folders) {
  return folders.map(licenseOf).sort().join("\n\n");
}

/** Returns the folders of the dashboard's packages and of the packages that contain `files`. */
export function bundledPackages(files) {
  const folderOf = (file) => /^[^\0]*\/node_modules\/(@[^/]+\/)?[^/.][^/]*/.exec(file)?.[0] ?? [];
  const folders = new Set([
    ...files.map(withSlashes).flatMap(folderOf),
    ...dashboardPackages().map(withSlashes),
  ]);
  return [...folders];
}

/** Returns the folders of the packages that only the dashboard uses, and of their dependencies. */
function dashboardPackages() {
  const folderOf = (name) => join(root, "node_modules", name);
  const names = new Set(
    Object.keys(packageOwners).filter((name) => packageOwners[name].join() === "dashboard"),
  );
  // The loop also visits the names that it adds.
  for (const name of names) {
    const { dependencies = {} } = JSON.parse(readFileSync(join(folderOf(name), "package.json")));
    for (const dependency of Object.keys(dependencies)) names.add(dependency);
  }
  return [...names].map(folderOf);
}

function licenseOf(folder) {
  const read = (name) => readFileSync(join(folder, name), "utf8").trim();
  const { name, version, license } = JSON.parse(read("package.json"));
  const texts = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && /^(licen[cs]e|notice|copyright)/i.test(entry.name))
    .map((entry) => read(entry.name));
  return [`==== ${name} ${version} (${license})`, ...texts].join("\n\n");
}
