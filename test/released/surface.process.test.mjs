// Checks that no item of a release's public surface has been removed. surface.mjs lists the items.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { patienceMs, releases } from "./releases.mjs";

/** Explains what a removal would break, keyed by the first word of the line. */
const impacts = {
  export: "programs import or call it",
  type: "TypeScript programs refer to it",
  command: "users and scripts run it",
  route: "programs call it over HTTP",
  schema: "programs send or read it over HTTP",
  message: "clients, other members and files on disk depend on it",
  call: "clients and other members call it",
};

test("the public surface of every release still exists", { timeout: patienceMs }, async () => {
  const script = fileURLToPath(new URL("surface.mjs", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [script], {
    maxBuffer: 64 * 1024 * 1024,
  });
  const now = new Set(stdout.split("\n"));
  const broken = releases().flatMap(({ number, folder }) =>
    readFileSync(join(folder, "surface.txt"), "utf8")
      .split("\n")
      .filter((line) => !now.has(line))
      .map((line) => `release ${number} had "${line}": ${impacts[line.split(" ")[0]]}`),
  );
  const advice =
    "Released APIs must keep working. Restore the missing items alongside their replacements";
  expect(broken, advice).toEqual([]);
});
