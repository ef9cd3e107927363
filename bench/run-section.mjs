// Runs all rounds of one section for run.mjs, which passes the settings as JSON, and saves the
// section's samples after every run.
//
// A section is a module in sections/ with these exports:
//
//     title          the heading of its tables
//     run(context)   measures one server once, and reports each row to `context.record`
//     prepare(job)   optional; installs what it needs, or returns the reason to skip the section
//     setUp(context) optional; runs once per server, and its result is the second argument of `run`.
//                    The stores that it starts last for all rounds.
//     maxRounds      optional; limits the rounds of a long section
//     isConcurrent   optional; true if all servers run at once, under a light load or in turns
//     isPortalOnly   optional; true if the section measures an option that only Portal has
//     baseline       optional; the name of a baseline other than etcd, which the section starts
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { binary } from "../test/interop/binaries.mjs";
import { root } from "../tools/support.mjs";
import { withinMemory } from "./support/memory-limit.mjs";
import { addSample, listFigures } from "./support/results.mjs";
import { roundsToAdd } from "./support/spread.mjs";
import { Store } from "./support/store.mjs";

const job = JSON.parse(process.argv[2]);
const section = await import(`./sections/${job.section}.mjs`);
const folder = mkdtempSync(join(job.sharedFolder, "section-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
// The exit handlers kill the servers, and a signal's default action would skip them.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const skipReason = await section.prepare?.(job);
if (skipReason) {
  console.log(`${job.section}: skipped. ${skipReason}`);
  save({ skipReason });
  process.exit();
}
const servers = chooseServers();
const rows = {};
/** A server takes no further rounds after a failure, so that the samples still pair up by position. */
const failedRoles = [];
const states = new Map();
const finalCleanups = [];

if (section.setUp) {
  await forEachServer(0, (server) =>
    attempt(server, "setup", finalCleanups, async (context) => {
      states.set(server, await section.setUp(context));
    }),
  );
}
const startedMs = performance.now();
await runRounds(0, job.rounds);
const added = roundsToAdd(
  listFigures(rows).map(({ samples }) => samples),
  {
    roundMs: (performance.now() - startedMs) / job.rounds,
    remainingMs: (job.deadline ?? Infinity) - Date.now(),
  },
);
if (job.rounds > 1) await runRounds(job.rounds, job.rounds + added);
for (const cleanup of finalCleanups) await cleanup();
process.exit();

function chooseServers() {
  const limit = job.limitMb ? withinMemory(job.limitMb) : [];
  const portal = (name, checkout) => ({
    name,
    root: checkout,
    command: [...limit, join(checkout, "bin/portal"), "server"],
  });
  const describe = {
    peer: () =>
      section.baseline ? { name: section.baseline } : { name: "etcd", command: [binary("etcd")] },
    portal: () => portal("Portal", root),
    commit: () => portal(basename(job.checkout), job.checkout),
  };
  return job.roles
    .filter((role) => role !== "peer" || !section.isPortalOnly)
    .map((role) => ({ role, ...describe[role]() }));
}

async function runRounds(first, end) {
  for (let round = first; round < Math.min(end, section.maxRounds ?? Infinity); round += 1) {
    await forEachServer(round, async (server) => {
      const cleanups = [];
      const run = (context) => section.run(context, states.get(server));
      await attempt(server, `round ${round + 1}`, cleanups, run);
      for (const cleanup of cleanups) await cleanup();
    });
  }
}

/** The order rotates with the round, so that no server always runs first. */
async function forEachServer(round, work) {
  const order = servers
    .map((_, at) => servers[(at + round) % servers.length])
    .filter(({ role }) => !failedRoles.includes(role));
  if (section.isConcurrent) await Promise.all(order.map(work));
  else for (const server of order) await work(server);
}

/** Calls `work` with a context, and saves the samples even if it fails. */
async function attempt(server, step, cleanups, work) {
  const label = `${job.section}, ${step}, ${server.name}`;
  const defer = (cleanup) => cleanups.unshift(cleanup);
  // Dirty pages of earlier runs must not count as this run's disk writes.
  execFileSync("sync", ["--file-system", folder]);
  try {
    await work({
      /** Has `role`, `name`, usually `command`, and for Portal the `root` of its built checkout. */
      server,
      /** A temporary directory that lasts for all sections. */
      sharedFolder: job.sharedFolder,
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
      record: (row, figures) =>
        console.log(`${label}: ${addSample(rows, server.role, row, figures)}`),
    });
  } catch (error) {
    console.error(`${label} failed:`, error);
    failedRoles.push(server.role);
  }
  const names = Object.fromEntries(servers.map(({ role, name }) => [role, name]));
  save({ servers: names, rows, failedRoles });
}

function save(result) {
  writeFileSync(job.file, JSON.stringify({ title: section.title, ...result }));
}
