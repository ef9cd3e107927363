// `npm run package` builds a standalone executable for this platform, with a man page and shell
// completions. The output directory can be copied over /usr/local. The executable embeds the Node
// that runs this script.
//
//     npm run package [-- --out DIRECTORY]     The default is dist/package.

import { execFileSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { executableBill } from "./build/bill-of-materials.mjs";
import { licensesOf } from "./build/licenses.mjs";
import { ensureBuilt } from "./build.mjs";
import { isWindows } from "./platform.mjs";
import { fail, requireNode, root, say } from "./support.mjs";

const out = resolve(readOptions().out ?? join(root, "dist/package"));

requireNode();
ensureBuilt();
// Import these dynamically, because they depend on the install and build above.
const { writeExecutable } = await import("./package/executable.mjs");
const { manPage } = await import("./package/man-page.mjs");

say(`building the executable with Node ${process.versions.node} ...`);
const portal = place(isWindows ? "bin/portal.exe" : "bin/portal");
const packages = await writeExecutable(portal);
// On Windows, only administrators may create symbolic links, and FAT has no hard links.
if (isWindows) copyFileSync(portal, place("bin/etcd.exe"));
else symlinkSync("portal", place("bin/etcd"));
const completion = (shell) => execFileSync(portal, ["completion", shell]);
const files = {
  "share/man/man1/portal.1": await manPage(),
  "share/bash-completion/completions/portal": completion("bash"),
  "share/zsh/site-functions/_portal": completion("zsh"),
  "share/doc/portal/LICENSE": readFileSync(join(root, "LICENSE")),
  "share/doc/portal/THIRD-PARTY-LICENSES": `${licensesOf(packages)}\n\n${nodeLicense()}`,
  "share/doc/portal/sbom.cdx.json": executableBill(packages),
};
for (const [name, content] of Object.entries(files)) writeFileSync(place(name), content);
say(`${relative(".", portal)} is ready, ${Math.round(statSync(portal).size / 1e6)} MB`);
say(
  isWindows
    ? `to install it with etcd.exe, add ${join(out, "bin")} to your Path`
    : `to install it with the etcd alias, man page and completions: cp -RP ${relative(".", out)}/* /usr/local/`,
);

function readOptions() {
  try {
    return parseArgs({ options: { out: { type: "string" } } }).values;
  } catch (error) {
    return fail(`${error.message}\nUsage: npm run package [-- --out DIRECTORY]`);
  }
}

/**
 * Returns an output path after removing any existing file, which works even while the old
 * executable is running.
 */
function place(name) {
  const path = join(out, name);
  mkdirSync(dirname(path), { recursive: true });
  rmSync(path, { force: true });
  return path;
}

function nodeLicense() {
  const file = (isWindows ? ["LICENSE"] : ["../LICENSE", "../share/doc/nodejs/LICENSE"])
    .map((name) => join(dirname(process.execPath), name))
    .find(existsSync);
  const address = `https://github.com/nodejs/node/blob/${process.version}/LICENSE`;
  return `==== Node.js ${process.versions.node}\n\n${file ? readFileSync(file, "utf8") : address}\n`;
}
