// Runs Portal on platforms other than Node on Linux x64. Each part installs what it needs. See
// docs/reference/platforms.md.
//
//     npm run test:platforms [-- [--download] PART ...]
//
// `--download` only installs what the parts need, so that CI can do that beside other work.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ensureBuilt } from "../../tools/build.mjs";
import { fail, formatDuration, say } from "../../tools/support.mjs";
import { createChecks } from "../support/checks.mjs";

/**
 * The module of each part exports `run({ checks, folder })`, where `folder` is an empty directory. If
 * `run` rejects, for example because a download fails, that counts as one failure. The module also
 * exports `download()`.
 */
const parts = {
  wine: () => import("./wine.mjs"),
  bundlers: () => import("./bundlers.mjs"),
  "test-runners": () => import("./test-runners.mjs"),
  bare: () => import("./bare.mjs"),
  bun: async () => (await import("./runtimes.mjs")).bun,
  deno: async () => (await import("./runtimes.mjs")).deno,
  arm64: async () => (await import("./runtimes.mjs")).arm64,
};

const words = process.argv.slice(2).filter((word) => word !== "--download");
const names = words.length > 0 ? words : Object.keys(parts);
for (const name of names) {
  if (!Object.hasOwn(parts, name))
    fail(`there is no part "${name}". The parts are: ${Object.keys(parts).join(", ")}`);
}

if (process.argv.includes("--download")) {
  for (const name of names) (await parts[name]()).download();
  say(`downloaded the packages for: ${names.join(", ")}`);
  process.exit();
}

ensureBuilt();
const work = mkdtempSync(join(tmpdir(), "portal-platforms-"));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
process.on("exit", () => rmSync(work, { recursive: true, force: true, maxRetries: 3 }));
const checks = createChecks("platforms", { verbose: true });
for (const name of names) {
  const startedMs = performance.now();
  try {
    const { run } = await parts[name]();
    await run({ checks, folder: mkdtempSync(join(work, `${name}-`)) });
  } catch (error) {
    await checks.check(`${name}: the part runs to its end`, () => Promise.reject(error));
  }
  say(`${name} took ${formatDuration(performance.now() - startedMs)}`);
}
checks.finish();
process.exit();
