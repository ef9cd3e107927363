// Compares Portal with its peers or another commit, and can publish the results in the manual.
// Each section runs in a process of its own (run-section.mjs), so a failure loses no other section.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { imageNodeVersion, installed } from "../test/platforms/downloads.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { buildCommit } from "../tools/build-commit.mjs";
import { fail, formatDuration, root, say } from "../tools/support.mjs";
import { describeMachine, watchInterference } from "./support/machine.mjs";
import { findRegressions, formatFigures, listFigures } from "./support/results.mjs";
import { publishedFile, readResults, writeResults } from "./support/results-file.mjs";

/** The sections of a default run, with about the seconds that three rounds of one server take. */
const sectionSeconds = {
  embedded: 75,
  objects: 80,
  "new-cluster": 55,
  "many-keys": 95,
  restore: 85,
  kubernetes: 45,
  failover: 45,
};
const otherSectionSeconds = 80;
const defaultMinutes = 19;
const defaultSections = Object.keys(sectionSeconds);
const extraSections = readdirSync(join(root, "bench/sections"))
  .map((file) => basename(file, ".mjs"))
  .filter((name) => !defaultSections.includes(name));
/** Benchmarks that are separate programs with their own options. */
const programs = ["counts", "deploy", "large", "rpc", "start"];
const cache = join(root, "bench/.cache");
const usage = `Usage: npm run bench -- [SECTION...] [OPTION...]
       npm run bench -- commit REVISION [SECTION...] [OPTION...]   compare with a commit, not etcd
       npm run bench -- ${programs.join("|")}

Default sections: ${defaultSections.join(" ")}
Other sections:   ${extraSections.join(" ")}

  --rounds N     number of rounds (default 3), and two more if a row's rounds disagree
  --minutes N    omit extra rounds, and then sections, to end in N minutes (${defaultMinutes} in a default run)
  --beside REV   also measure this commit, and list the rows in which Portal is worse
  --publish      replace the measured sections in bench/results.json, for \`npm run docs\`
  --scale X      multiply sizes and durations by X (default 1)
  --quick        short for --rounds 1 --scale 0.1
  --server NAME  measure only "portal" or only the "baseline"
  --limit-mb N   limit Portal's memory, including the page cache (requires root)
  --this-node    measure on the Node.js that runs this command, instead of ${imageNodeVersion}
  --out FILE     where to write the tables (default bench/.cache/results.md), beside FILE.json`;

if (programs.includes(process.argv[2])) {
  await import(`./${process.argv[2]}.mjs`);
  process.exit();
}
const { sections, revision, out, settings, keepsNode, minutes, publishes } = readArguments();
ensureBuilt();
if (!keepsNode && process.versions.node !== imageNodeVersion) restartOnImageNode();
const checkout = revision && buildCommit(revision);
const startedMs = performance.now();
const origin = describeOrigin();
const sharedFolder = mkdtempSync(join(tmpdir(), "portal-bench-"));
process.on("exit", () => rmSync(sharedFolder, { recursive: true, force: true, maxRetries: 5 }));
// A signal's default action would skip the exit handler.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const results = {};
const parts = [
  Object.values(origin)
    .flat()
    .map((line) => `- ${line}`)
    .join("\n"),
];
mkdirSync(dirname(out), { recursive: true });
const endMs = Date.now() + 60_000 * (minutes ?? Infinity);
for (const [index, section] of sections.entries()) {
  parts.push(await runSection(section, endMs - estimateMs(sections.slice(index + 1))));
  writeFileSync(out, formatReport());
  writeResults(`${out}.json`, results);
}
console.log(`\n${formatReport()}`);
say(`the benchmark took ${formatDuration(performance.now() - startedMs)} and wrote ${out}`);

/** Runs this command again, with the image's Node.js for the servers and the load, and exits. */
function restartOnImageNode() {
  const name = `node-linux-${process.arch}`;
  const bin = join(installed([`${name}@${imageNodeVersion}`]), name, "bin");
  const env = { ...process.env, PATH: bin + delimiter + process.env.PATH };
  const args = process.argv.slice(1);
  process.exit(spawnSync(join(bin, "node"), args, { env, stdio: "inherit" }).status ?? 1);
}

function describeOrigin() {
  const git = (...words) => execFileSync("git", words, { cwd: root, encoding: "utf8" }).trim();
  let commit = "unknown";
  if (existsSync(join(root, ".git"))) {
    const changes = git("status", "--porcelain", "src", "bin", "bench", ":!bench/results.json");
    commit = git("rev-parse", "--short", "HEAD") + (changes ? "-modified" : "");
  }
  const words = process.argv
    .slice(2)
    .join(" ")
    .replace(/ ?--(publish|out[ =]\S+)/g, "");
  return {
    command: `npm run bench -- ${words.trim()}`.replace(/ -- $/, ""),
    commit,
    machine: describeMachine(),
  };
}

/** Estimates the duration of these sections without extra rounds. */
function estimateMs(names) {
  const seconds = names.reduce(
    (sum, name) => sum + (sectionSeconds[name] ?? otherSectionSeconds),
    0,
  );
  return 1000 * seconds * settings.roles.length * settings.scale * (settings.rounds / 3);
}

/** Runs a section, keeps its results, and returns its Markdown. Extra rounds must end by `deadline`. */
async function runSection(section, deadline) {
  if (Date.now() + estimateMs([section]) > endMs) {
    process.exitCode = 1;
    return `## ${section}\n\n**Skipped, because it would not end within --minutes ${minutes}.**`;
  }
  const file = join(sharedFolder, `${section}.json`);
  const [sectionStartedMs, readInterference] = [performance.now(), watchInterference()];
  const job = JSON.stringify({ ...settings, section, checkout, file, sharedFolder, deadline });
  const child = spawn(process.execPath, [join(root, "bench/run-section.mjs"), job], {
    stdio: "inherit",
  });
  const stop = () => child.kill();
  process.prependListener("exit", stop);
  const [status] = await once(child, "exit");
  process.off("exit", stop);
  say(`${section} took ${formatDuration(performance.now() - sectionStartedMs)}`);
  const saved = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
  const { title = section, skipReason, servers = {}, rows = {}, failedRoles = [] } = saved;
  if (skipReason) return `## ${title}\n\nSkipped. ${skipReason}`;
  const { stealPercent, reclaimedPages } = readInterference();
  results[section] = { ...origin, stealPercent, reclaimedPages, servers, rows };
  const isComplete = status === 0 && failedRoles.length === 0;
  if (publishes && isComplete)
    writeResults(publishedFile, { ...readResults(publishedFile), [section]: results[section] });
  const text = `## ${title}\n\nSteal time: ${stealPercent}%. Pages reclaimed from the cache: ${reclaimedPages}.\n\n${formatFigures(listFigures(rows), servers)}`;
  if (isComplete) return text;
  process.exitCode = 1;
  return `${text}\n\n**This section failed, so its figures are incomplete.** The log has the cause.`;
}

function formatReport() {
  const tables = Object.entries(results).flatMap(([section, { rows, servers }]) => {
    const figures = findRegressions(rows);
    const { portal, commit } = servers;
    return figures.length > 0 ? [`### ${section}`, formatFigures(figures, { commit, portal })] : [];
  });
  const verdict = [`## Worse than ${revision} beyond the spread`, tables.join("\n\n") || "No row."];
  return `${[...parts, ...(revision && settings.roles.length > 1 ? verdict : [])].join("\n\n")}\n`;
}

function readArguments() {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }];
  const options = { rounds: text, scale: text, server: text, "limit-mb": text, out: text };
  let parsed;
  try {
    parsed = parseArgs({
      allowPositionals: true,
      options: {
        ...options,
        minutes: text,
        beside: text,
        publish: flag,
        quick: flag,
        "this-node": flag,
        help: flag,
      },
    });
  } catch (error) {
    fail(`${error.message}\n\n${usage}`);
  }
  const { values, positionals } = parsed;
  if (values.help) {
    console.log(usage);
    process.exit();
  }
  const check = (isValid, problem) => isValid || fail(`${problem}\n\n${usage}`);
  const number = (name, fallback) => {
    if (values[name] === undefined) return fallback;
    const value = Number(values[name]);
    check(value > 0 && Number.isFinite(value), `--${name} must be a positive number`);
    return value;
  };
  const isCommit = positionals[0] === "commit";
  const revision = isCommit ? positionals.splice(0, 2)[1] : values.beside;
  check(!isCommit || !values.beside, "commit cannot be combined with --beside");
  check(!isCommit || revision, "commit needs a revision, such as HEAD~1");
  for (const name of positionals) {
    check([...defaultSections, ...extraSections].includes(name), `unknown section: ${name}`);
  }
  const { server } = values;
  check([undefined, "portal", "baseline"].includes(server), `unknown server: ${server}`);
  const baseline = isCommit ? "commit" : "peer";
  const roles = server ? [{ baseline, portal: "portal" }[server]] : [baseline, "portal"];
  if (values.beside) roles.push("commit");
  if (values.publish) {
    check(!server && !values.quick, "--publish cannot be combined with --server or --quick");
    check(!isCommit, "--publish needs the peer, so use --beside instead of commit");
  }
  const fallback = isCommit ? ["objects", "single-key"] : defaultSections;
  return {
    sections: positionals.length > 0 ? positionals : fallback,
    revision,
    minutes: number("minutes", positionals.length > 0 ? undefined : defaultMinutes),
    publishes: values.publish,
    keepsNode: values["this-node"],
    out: values.out ?? join(cache, isCommit ? "commit.md" : "results.md"),
    settings: {
      rounds: Math.ceil(number("rounds", values.quick ? 1 : 3)),
      scale: number("scale", values.quick ? 0.1 : 1),
      limitMb: number("limit-mb"),
      roles,
    },
  };
}
