// Installs programs from conda-forge, and keeps them between runs.
import { spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root, say } from "../../tools/support.mjs";
import { withLock } from "../support/build-once.mjs";

/**
 * Returns the directory that holds the programs of the given packages. `versions` maps each package
 * to its exact version. Ask for several packages in one call, because each install reads the
 * channel's whole index.
 */
export function condaPrograms(versions) {
  const specs = Object.entries(versions).map(([name, version]) => `${name}==${version}`);
  const name = specs.join("_").replaceAll("==", "-");
  const prefix = join(root, "node_modules/.cache/portal/conda", name);
  // An environment contains its own path, so it cannot be built elsewhere and then renamed.
  const stamp = join(prefix, ".complete");
  // The cache is read-only inside the Kubernetes node, so a complete environment takes no lock.
  if (existsSync(stamp)) return join(prefix, "bin");
  withLock(`${prefix}.lock`, () => {
    if (existsSync(stamp)) return;
    install(prefix, specs);
    writeFileSync(stamp, "");
  });
  return join(prefix, "bin");
}

function install(prefix, specs) {
  say(`installing ${specs.join(" ")} from conda-forge ...`);
  rmSync(prefix, { recursive: true, force: true });
  const options = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
  const words = ["create", ...options, "--prefix", prefix, ...specs];
  const { error, status, stdout, stderr } = spawnSync("micromamba", words, { encoding: "utf8" });
  if (error?.code === "ENOENT") {
    throw new Error(
      `Cannot install ${specs.join(", ")}: micromamba is not in PATH. Install it as described at ` +
        "https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html",
    );
  }
  if (status !== 0)
    throw new Error(`Cannot install ${specs.join(", ")}: ${error ?? stdout + stderr}`);
}
