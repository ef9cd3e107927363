// Compares Portal with etcd on this machine, and writes Markdown tables for docs/benchmarks.md.
// Each section runs in a process of its own (run-section.mjs), so a failure loses no other section.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { imageNodeVersion, installed } from "../test/platforms/downloads.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { buildCommit } from "../tools/build-commit.mjs";
import { fail, formatDuration, root, say } from "../tools/support.mjs";
import { describeMachine } from "./support/machine.mjs";

/** The sections of a default run. Each is a file in sections/. */
const defaultSections = [
  "objects",
  "objects-tls",
  "objects-threads",
  "objects-cluster",
  "kubernetes",
  "etcd-tool",
  "quiet",
  "paced",
  "history",
  "upkeep",
  "many-keys",
  "restore",
  "single-key",
  "failover",
  "replacement",
];
const extraSections = [
  "audit",
  "clients",
  "counter",
  "floods",
  "front-door",
  "large-cluster",
  "listing",
  "maintenance",
  "native",
  "node",
  "overhead",
  "repair",
  "tail",
  "writes",
];
/** Benchmarks that are separate programs with their own options. */
const programs = ["deploy", "large", "rpc", "start"];
const cache = join(root, "bench/.cache");
const usage = `Usage: npm run bench -- [SECTION...] [OPTION...]
       npm run bench -- commit REVISION [SECTION...] [OPTION...]   compare with a commit, not etcd
       npm run bench -- ${programs.join("|")}

Default sections: ${defaultSections.join(" ")}
Other sections:   ${extraSections.join(" ")}

  --rounds N     number of rounds (default 3)
  --scale X      multiply sizes and durations by X (default 1)
  --quick        short for --rounds 1 --scale 0.1
  --server NAME  measure only "portal" or only the "baseline"
  --limit-mb N   limit Portal's memory, including the page cache (requires root)
  --this-node    measure on the Node.js that runs this command, instead of ${imageNodeVersion}
  --out FILE     where to write the tables (default bench/.cache/results.md)`;

if (programs.includes(process.argv[2])) {
  await import(`./${process.argv[2]}.mjs`);
  process.exit();
}
const { sections, revision, out, settings, keepsNode } = readArguments();
ensureBuilt();
if (!keepsNode) restartOnImageNode();
const checkout = revision && buildCommit(revision);
const startedMs = performance.now();
const parts = [
  [`Rounds: ${settings.rounds}. Scale: ${settings.scale}`, ...describeMachine()]
    .map((line) => `- ${line}`)
    .join("\n"),
];
mkdirSync(dirname(out), { recursive: true });
mkdirSync(join(cache, "sections"), { recursive: true });
for (const section of sections) {
  parts.push(runSection(section));
  writeFileSync(out, `${parts.join("\n\n")}\n`);
}
console.log(`\n${parts.join("\n\n")}\n`);
say(`the benchmark took ${formatDuration(performance.now() - startedMs)} and wrote ${out}`);

/** Runs this command again, with the image's Node.js for the servers and the load, and exits. */
function restartOnImageNode() {
  const name = `node-linux-${process.arch}`;
  const bin = join(installed([`${name}@${imageNodeVersion}`]), name, "bin");
  const env = { ...process.env, PATH: bin + delimiter + process.env.PATH };
  const args = [...process.argv.slice(1), "--this-node"];
  process.exit(spawnSync(join(bin, "node"), args, { env, stdio: "inherit" }).status ?? 1);
}

/** Runs a section and returns its Markdown, which is incomplete if the section failed. */
function runSection(section) {
  const file = join(cache, "sections", `${section}.md`);
  rmSync(file, { force: true });
  const sectionStartedMs = performance.now();
  const job = JSON.stringify({ ...settings, section, checkout, file });
  const { status } = spawnSync(process.execPath, [join(root, "bench/run-section.mjs"), job], {
    stdio: "inherit",
  });
  say(`${section} took ${formatDuration(performance.now() - sectionStartedMs)}`);
  const text = existsSync(file) ? readFileSync(file, "utf8") : `## ${section}`;
  if (status === 0) return text;
  process.exitCode = 1;
  return `${text}\n\n**This section failed, so its figures are incomplete.** The log has the cause.`;
}

function readArguments() {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }];
  const options = { rounds: text, scale: text, server: text, "limit-mb": text, out: text };
  let parsed;
  try {
    parsed = parseArgs({
      allowPositionals: true,
      options: { ...options, quick: flag, "this-node": flag, help: flag },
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
  const revision = isCommit ? positionals.splice(0, 2)[1] : undefined;
  check(!isCommit || revision, "commit needs a revision, such as HEAD~1");
  for (const name of positionals) {
    check([...defaultSections, ...extraSections].includes(name), `unknown section: ${name}`);
  }
  const { server } = values;
  check([undefined, "portal", "baseline"].includes(server), `unknown server: ${server}`);
  const fallback = isCommit ? ["objects", "single-key"] : defaultSections;
  return {
    sections: positionals.length > 0 ? positionals : fallback,
    revision,
    keepsNode: values["this-node"],
    out: values.out ?? join(cache, isCommit ? "commit.md" : "results.md"),
    settings: {
      rounds: Math.ceil(number("rounds", values.quick ? 1 : 3)),
      scale: number("scale", values.quick ? 0.1 : 1),
      limitMb: number("limit-mb"),
      server,
    },
  };
}
