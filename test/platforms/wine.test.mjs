// Copies this checkout, already built, to a Windows machine made of Wine, and reports the steps of
// windows/tour.mjs there.
import assert from "node:assert/strict";
import { cpSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, test } from "vitest";
import { lockHash, root } from "../../tools/support.mjs";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { installed } from "./downloads.mjs";
import { steps } from "./windows/tour.mjs";
import { forWindows, WineMachine } from "./wine-machine.mjs";

const copied = [
  ...["bin", "deploy/debian", "dist", "examples", "proto", "tools", "test/platforms/windows"],
  ...["test/support/free-ports.mjs", "test/support/until.mjs"],
  ...["package.json", "package-lock.json", "tsconfig.json", "tsconfig.build.json"],
];

const folder = useFolder("wine");
let machine;
let tour;

beforeAll(async () => {
  machine = new WineMachine(folder);
  // The space catches paths that are not quoted.
  copyCheckout(join(machine.drive, "my portal"));
  tour = await machine.node(["test/platforms/windows/run-tour.mjs"], { cwd: "my portal" });
});
afterAll(() => machine?.stop());
skipAfterFailure();

for (const title of Object.keys(steps)) {
  test(title, () => {
    const lines = tour.output.split("\n").filter((line) => line.startsWith("{"));
    const result = lines.map((line) => JSON.parse(line)).find((one) => one.title === title);
    assert.ok(result, `The tour did not reach this step:\n${tour.output}`);
    assert.ok(result.failure === undefined, result.failure);
  });
}

test("the tour exits with status 0", () => assert.equal(tour.status, 0, tour.output));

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
