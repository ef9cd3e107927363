// Downloads the packages of the programs in programs/, so that servers without a network can build them.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { downloadPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";

const manifests = ["node-red/package.json", "verdaccio/package.json", "datasette/requirements.txt"];

/**
 * Returns a directory with npm's cache in npm/, Python's packages in wheels/, and each Node
 * program's lock file in projects/NAME/.
 */
export function downloadPrograms() {
  const source = (path) => join(import.meta.dirname, "programs", path);
  const hash = createHash("sha256");
  for (const path of manifests) hash.update(readFileSync(source(path)));
  const name = `programs-${hash.digest("hex").slice(0, 12)}`;
  return buildOnce(join(root, "node_modules/.cache/portal", name), (out) => {
    const run = (cwd, program, ...words) => execFileSync(program, words, { cwd, stdio: "pipe" });
    for (const program of ["node-red", "verdaccio"]) {
      const project = join(out, "projects", program);
      mkdirSync(project, { recursive: true });
      copyFileSync(source(`${program}/package.json`), join(project, "package.json"));
      // Without the packages' URLs in the lock file, `npm ci` needs the registry.
      const flags = ["--ignore-scripts", "--no-audit", "--omit-lockfile-registry-resolved=false"];
      run(project, "npm", "install", ...flags, `--cache=${out}/npm`);
      run(project, "rm", "-r", "node_modules");
    }
    run(out, "/usr/bin/pip3", "download", "-d", "wheels", "-r", source(manifests[2]));
  });
}

/** Returns a directory with the Debian package of Caddy. */
export function downloadCaddy() {
  const folder = join(root, "node_modules/.cache/portal/programs-caddy");
  return buildOnce(folder, (out) => downloadPackages(["caddy"], out));
}
