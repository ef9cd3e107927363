// Fetches what the site test needs in advance, because its machines have no network.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { downloadPackages, needPackages } from "../../../tools/debian-packages.mjs";
import { root } from "../../../tools/support.mjs";
import { buildOnce } from "../../support/build-once.mjs";
import { packagesFor } from "../packages.mjs";

export const apps = join(root, "test/deploy/site");
const generator = "express-generator@4.16.1";
const manifests = ["shop/package.json", "blog/package.json", "api/requirements.txt"];

/** Returns a directory with Caddy's package, each app's dependencies and a generated Express project. */
export function download() {
  needPackages(packagesFor.site);
  const hash = createHash("sha256").update(process.versions.modules + generator);
  for (const path of manifests) hash.update(readFileSync(join(apps, path)));
  const cache = join(root, `node_modules/.cache/portal/site-${hash.digest("hex").slice(0, 12)}`);
  return buildOnce(cache, fetchInto);
}

function fetchInto(folder) {
  for (const path of manifests) cpSync(join(apps, path), join(folder, path));
  const env = {
    ...process.env,
    // SQLite is compiled against this Node's headers, without optimization to save minutes.
    npm_config_build_from_source: "true",
    npm_config_nodedir: dirname(dirname(process.execPath)),
    CFLAGS: "-O0",
    CXXFLAGS: "-O0",
  };
  const run = (app, line) =>
    execFileSync("sh", ["-c", line], { cwd: join(folder, app), env, stdio: "pipe" });
  for (const app of ["shop", "blog"]) run(app, "npm install --no-audit --no-fund");
  run("api", "/usr/bin/pip3 download --dest wheels -r requirements.txt");
  run(".", `npx --yes ${generator} --view=pug docs`);
  run("docs", "npm install --no-audit --no-fund && npm ci --no-audit --cache ../npm-cache");
  // The server installs from a copy of that cache, whose entries are named after the registry.
  const npmrc = "cache=/srv/npm-cache offline=true audit=false registry=$(npm config get registry)";
  run("docs", `printf '%s\\n' ${npmrc} > .npmrc`);
  downloadPackages(["caddy"], folder);
}
