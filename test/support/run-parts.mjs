// The command line of a suite whose parts install what they need:
//
//     npm run test:SUITE [-- [--download] [--except] PART ...]
//
// `--download` only installs what the parts need, so that `.ci/release` can do that beside other work.
// `--except` selects the parts that are not named, so that two commands can share a suite.
import { mkdtempSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ensureBuilt } from "../../tools/build.mjs";
import { fail, formatDuration, say } from "../../tools/support.mjs";
import { createChecks } from "./checks.mjs";

/**
 * Runs the parts that the command line names, or all of them, and exits. `parts` maps each name to a
 * function that loads the part's module.
 *
 * The module exports `download()` and `run({ checks, folder })`, where `folder` is an empty
 * directory. If `run` rejects, for example because a download fails, that counts as one failure.
 *
 * With `removesEarly`, each directory is removed as soon as its part ends. That deletes the files
 * concurrently, which is several times faster than doing it on exit. The parts must then leave
 * nothing mounted in their directories.
 */
export async function runParts(suite, parts, { removesEarly = false } = {}) {
  const all = Object.keys(parts);
  const named = process.argv.slice(2).filter((word) => !["--download", "--except"].includes(word));
  for (const name of named) {
    if (!all.includes(name)) fail(`there is no part "${name}". The parts are: ${all.join(", ")}`);
  }
  const runsNamed = named.length > 0 && !process.argv.includes("--except");
  const names = runsNamed ? named : all.filter((name) => !named.includes(name));

  if (process.argv.includes("--download")) {
    for (const name of names) await (await parts[name]()).download();
    say(`downloaded the packages for: ${names.join(", ")}`);
    process.exit();
  }

  ensureBuilt();
  const work = mkdtempSync(join(tmpdir(), `portal-${suite}-`));
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  process.on("exit", () => rmSync(work, { recursive: true, force: true, maxRetries: 3 }));
  const checks = createChecks(suite, { verbose: true });
  for (const name of names) {
    const startedMs = performance.now();
    const folder = mkdtempSync(join(work, `${name}-`));
    try {
      const { run } = await parts[name]();
      await run({ checks, folder });
    } catch (error) {
      await checks.check(`${name}: the part runs to its end`, () => Promise.reject(error));
    }
    // If this fails, the exit handler tries again.
    if (removesEarly) await rm(folder, { recursive: true, force: true }).catch(() => {});
    say(`${name} took ${formatDuration(performance.now() - startedMs)}`);
  }
  checks.finish();
  process.exit();
}
