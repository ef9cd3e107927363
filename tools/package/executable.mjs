// Injects the assets into a copy of the running Node, as described at
// https://nodejs.org/api/single-executable-applications.html.
import { execFileSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fail, root, servingFlags } from "../support.mjs";
import { gatherAssets } from "./assets.mjs";

const fuse = "NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2";
const isMac = process.platform === "darwin";

/** Writes the executable and resolves to the folders of the bundled packages. */
export async function writeExecutable(path) {
  requireStaticNode();
  const { main, assets, packages } = await gatherAssets();
  const config = {
    main: "portal.cjs",
    output: "portal.blob",
    assets: Object.fromEntries([...assets.keys()].map((name) => [name, name])),
    disableExperimentalSEAWarning: true,
    // Node 20 ignores this setting. On Linux, src/launch/restart-with-flags.ts makes up for that.
    execArgv: servingFlags,
  };
  const folder = mkdtempSync(join(tmpdir(), "portal-executable-"));
  const run = (command, ...args) =>
    execFileSync(command, args, { cwd: folder, stdio: "pipe", encoding: "utf8" });
  try {
    for (const [name, content] of [
      ...assets,
      [config.main, main],
      ["sea.json", JSON.stringify(config)],
    ]) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), content);
    }
    run(process.execPath, "--experimental-sea-config", "sea.json");
    copyFileSync(process.execPath, path);
    chmodSync(path, 0o755);
    if (isMac) run("codesign", "--remove-signature", path);
    const postject = join(root, "node_modules/postject/dist/cli.js");
    const options = ["--sentinel-fuse", fuse, "--macho-segment-name", "NODE_SEA"];
    run(process.execPath, postject, path, "NODE_SEA_BLOB", config.output, ...options);
    if (isMac) run("codesign", "--sign", "-", path);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return packages;
}

/**
 * Fails if this Node is dynamically linked, as distributions' builds are. The executable would not
 * run on other machines.
 */
function requireStaticNode() {
  const { node_shared, node_shared_libuv, node_shared_openssl } = process.config.variables;
  if (!node_shared && !node_shared_libuv && !node_shared_openssl) return;
  fail(
    `${process.execPath} depends on shared libraries that other machines may lack. ` +
      "Run this with a Node from nodejs.org.",
  );
}
