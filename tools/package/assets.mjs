// Collects the executable's assets, under the names that src/launch/executable-installation.ts
// looks up.

import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import {
  agentPrograms,
  bundleAlone,
  bundleProgram,
  bundleThread,
  nativePackages,
  threadPackages,
  threads,
} from "../build/bundles.mjs";
import { bundledPackages } from "../build/licenses.mjs";
import { isWindows, withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";

const require = createRequire(import.meta.url);
const installation = join(root, "src/launch/executable-installation.ts");

/** ffi-rs is for src/io/runtime/libc.ts on Linux, and for the agent on Windows. */
export const addons =
  isWindows || process.platform === "linux" ? [...nativePackages, "ffi-rs"] : nativePackages;

const withOwnInstallation = {
  name: "with-own-installation",
  resolveId: (name) => (/\/(installation|load-addon)\.ts$/.test(name) ? installation : null),
};

/** Resolves to the main script, a Map of the assets and the folders of the bundled packages. */
export async function gatherAssets() {
  const main = await bundleAlone("src/launch/from-executable.ts", undefined, [withOwnInstallation]);
  const input = ["src/main", ...agentPrograms].map((name) => `${name}.ts`);
  const chunks = await bundleProgram({ input, plugins: [withOwnInstallation] });
  const page = readdirSync(join(root, "dist/dashboard")).map((name) => `dist/dashboard/${name}`);
  const units = readdirSync(join(root, "deploy/debian"))
    .filter((name) => /(\.service|\.timer|-slice\.conf)$/.test(name))
    .map((name) => `deploy/debian/${name}`);
  const assets = new Map([
    ...chunks.map(({ fileName, code }) => [fileName, code]),
    ...(await Promise.all(threads.map(threadAsset))),
    ...["package.json", ...page, ...units].map((path) => [path, readFileSync(join(root, path))]),
    ...addons.map((name) => [`addons/${name}`, readFileSync(addonOf(name))]),
  ]);
  assets.set("assets.json", JSON.stringify([...assets.keys()]));
  const sources = [
    ...chunks.flatMap((chunk) => chunk.moduleIds),
    ...threadPackages,
    ...addons.map((name) => require.resolve(name)),
  ];
  return { main: main.code, assets, packages: bundledPackages(sources) };
}

async function threadAsset(name) {
  return [`${name}.js`, await bundleThread(name, [withOwnInstallation])];
}

/** Returns the addon file that the package selects for this platform and Node version. */
export function addonOf(name) {
  require(name);
  return Object.keys(require.cache).find(
    (path) => path.endsWith(".node") && withSlashes(path).includes(`/${name}`),
  );
}
