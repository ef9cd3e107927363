// Runs all rounds of one section for run.mjs, which passes the settings as JSON, and saves the
// section's tables after every run.
//
// A section is a module in sections/ with these exports:
//
//     title          the heading of its tables
//     run(context)   measures one server once, and reports each row to `context.record`
//     prepare(job)   optional; installs what it needs, or returns the reason to skip the section
//     maxRounds      optional; limits the rounds of a long section
//     isConcurrent   optional; true if both servers run at once, under a light load or in turns
//     isPortalOnly   optional; true if the section measures an option that only Portal has
//     baseline       optional; the name of a baseline other than etcd, which the section starts
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { binary } from "../test/interop/binaries.mjs";
import { portalScript } from "../test/support/servers.mjs";
import { withinMemory } from "./support/memory-limit.mjs";
import { Results } from "./support/results.mjs";
import { Store } from "./support/store.mjs";

const job = JSON.parse(process.argv[2]);
const section = await import(`./sections/${job.section}.mjs`);
const folder = mkdtempSync(join(tmpdir(), "portal-bench-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
// The exit handlers kill the servers, and a signal's default action would skip them.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const skipReason = await section.prepare?.(job);
if (skipReason) {
  console.log(`${job.section}: skipped. ${skipReason}`);
  save(`Skipped. ${skipReason}`);
  process.exit();
}
const limit = job.limitMb ? withinMemory(job.limitMb) : [];
const portal = { name: "Portal", command: [...limit, portalScript, "server"] };
const baseline = chooseBaseline();
const only = section.isPortalOnly ? "portal" : job.server;
const servers = only ? [{ baseline, portal }[only]] : [baseline, portal];
const results = new Results(baseline.name, portal.name);

for (let round = 1; round <= Math.min(job.rounds, section.maxRounds ?? Infinity); round += 1) {
  // The order alternates, because a server can be slowed by the one that ran before it.
  const order = round % 2 === 1 ? servers : servers.toReversed();
  if (section.isConcurrent) await Promise.all(order.map((server) => runOnce(server, round)));
  else for (const server of order) await runOnce(server, round);
}
process.exit();

function chooseBaseline() {
  if (job.checkout) {
    const command = [...limit, join(job.checkout, "bin/portal"), "server"];
    return { name: basename(job.checkout), command };
  }
  return section.baseline
    ? { name: section.baseline }
    : { name: "etcd", command: [binary("etcd")] };
}

async function runOnce(server, round) {
  const label = `${job.section}, round ${round}, ${server.name}`;
  const cleanups = [];
  const defer = (cleanup) => cleanups.unshift(cleanup);
  // Dirty pages of earlier runs must not count as this run's disk writes.
  execFileSync("sync", ["--file-system", folder]);
  try {
    await section.run({
      server,
      /** A temporary directory that lasts for all rounds. */
      folder,
      /** Registers a function to call when this run ends. The last one is called first. */
      defer,
      /** Scales a size or a duration by `--scale`. */
      scaled: (amount) => Math.ceil(amount * job.scale),
      /** Starts a `Store` that is stopped when this run ends. */
      async start(options) {
        const store = new Store(server.command, folder, options);
        defer(() => store.stop());
        await store.start();
        return store;
      },
      record: (row, figures) => console.log(`${label}: ${results.add(server.name, row, figures)}`),
    });
  } catch (error) {
    console.error(`${label} failed:`, error);
    process.exitCode = 1;
  }
  save(results.toMarkdown());
  for (const cleanup of cleanups) await cleanup();
}

function save(text) {
  writeFileSync(job.file, `## ${section.title}\n\n${text}`);
}
