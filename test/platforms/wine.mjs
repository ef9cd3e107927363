// The Wine part. It copies this checkout, already built, to a Windows machine, and runs
// windows/tour.mjs there.
import assert from "node:assert/strict";
import { cpSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { lockHash, root } from "../../tools/support.mjs";
import { installed } from "./downloads.mjs";
import { forWindows, installWineAndNode, WineMachine } from "./wine-machine.mjs";

const copied = [
  ...["bin", "deploy/debian", "dist", "examples", "proto", "tools", "test/platforms/windows"],
  "test/support/free-ports.mjs",
  ...["package.json", "package-lock.json", "tsconfig.json", "tsconfig.build.json"],
];

export function download() {
  installWineAndNode();
  windowsPackages();
}

export async function run({ checks, folder }) {
  const machine = new WineMachine(folder);
  try {
    // The space catches paths that are not quoted.
    copyCheckout(join(machine.drive, "my portal"));
    const { status, output } = await machine.node(["test/platforms/windows/tour.mjs"], {
      cwd: "my portal",
    });
    for (const line of output.split("\n").filter((one) => one.startsWith("{"))) {
      const { name, failure } = JSON.parse(line);
      await checks.check(`wine: ${name}`, () => assert.ok(failure === undefined, failure));
    }
    assert.equal(status, 0, output);
  } finally {
    machine.stop();
  }
}

/** Creates a clone as it looks after a build and `npm prune --omit=dev`, but without the sources. */
function copyCheckout(clone) {
  const filter = (path) => !/\.(map|d\.c?ts)$|\.code-cache$|dist\/(sim|package)$/.test(path);
  for (const name of copied)
    cpSync(join(root, name), join(clone, name), { recursive: true, filter });
  for (const name of ["src", "sim"])
    cpSync(join(root, name), join(clone, name), {
      recursive: true,
      filter: (path) => path === join(root, name),
    });
  cpSync(windowsPackages(), join(clone, "node_modules"), { recursive: true });
  writeFileSync(join(clone, "node_modules/.portal-installed"), lockHash());
  const later = new Date(Date.now() + 1_000);
  utimesSync(join(clone, "dist/.stamp"), later, later);
}

/** Returns a node_modules directory with Portal's dependencies for Windows. */
function windowsPackages() {
  const { dependencies, optionalDependencies } = JSON.parse(
    readFileSync(join(root, "package.json"), "utf8"),
  );
  const packages = Object.entries({ ...dependencies, ...optionalDependencies });
  return installed([...forWindows, ...packages.map((pair) => pair.join("@"))]);
}
