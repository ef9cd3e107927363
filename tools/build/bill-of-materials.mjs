// Lists Portal's run-time packages in CycloneDX 1.6, for vulnerability scanners. A scanner that reads
// only manifests misses the bundled packages, because they are development dependencies.
//
// The list has no timestamp or serial number, so that equal sources produce equal files.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support.mjs";

/** Returns the list for the npm package: the bundled packages, and those that npm installs with it. */
export function packageBill(bundledFolders) {
  const installed = Object.entries(readJson(root, "package-lock.json").packages)
    .filter(([path, { dev }]) => path !== "" && !dev)
    .map(([path, entry]) => ({
      ...componentOf({ name: path.split("node_modules/").at(-1), ...entry }),
      scope: entry.optional || entry.devOptional ? "optional" : "required",
    }));
  return billOf([...installed, ...bundledFolders.map(bundledComponent)]);
}

/** Returns the list for the executable: the bundled packages, and the Node that runs this build. */
export function executableBill(bundledFolders) {
  const version = process.versions.node;
  const purl = `pkg:generic/node@${version}`;
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`;
  const node = { type: "application", "bom-ref": purl, name: "node", version, purl, cpe };
  return billOf([node, ...bundledFolders.map(bundledComponent)]);
}

/** If a version of a package occurs several times, its last entry counts. */
function billOf(components) {
  const byPurl = new Map(components.map((component) => [component.purl, component]));
  const purls = [...byPurl.keys()].sort();
  const portal = { ...componentOf(readJson(root, "package.json")), type: "application" };
  const bill = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: { component: portal },
    components: purls.map((purl) => byPurl.get(purl)),
    dependencies: [{ ref: portal.purl, dependsOn: purls }],
  };
  return `${JSON.stringify(bill, undefined, 2)}\n`;
}

/** Reads the version from the folder, because Yarn and pnpm do not follow npm's lockfile. */
function bundledComponent(folder) {
  return {
    ...componentOf(readJson(folder, "package.json")),
    scope: "required",
    properties: [{ name: "cdx:npm:package:bundled", value: "true" }],
  };
}

function componentOf({ name, version, license }) {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;
  const licenses = typeof license === "string" ? [{ expression: license }] : undefined;
  return { type: "library", "bom-ref": purl, name, version, purl, licenses };
}

function readJson(folder, name) {
  return JSON.parse(readFileSync(join(folder, name), "utf8"));
}
