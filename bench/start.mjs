// Measures the cost of starting a member, running a client command and importing the client, and
// compares it with etcd and etcdctl. It reports the CPU time of all threads, which other load on
// the machine barely affects.
//
//     npm run bench -- start [--rounds N] [--out FILE] [--checkout FOLDER]
//       --checkout FOLDER  measure another built checkout of Portal
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { binary } from "../test/interop/binaries.mjs";
import { startEtcd, startPortal } from "../test/support/servers.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { root } from "../tools/support.mjs";
import { describeMachine } from "./support/machine.mjs";
import { cpuSeconds } from "./support/process-stats.mjs";
import { formatNumber, formatRatio, median, table, writeTables } from "./support/report.mjs";

const { values: options } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "9" },
    out: { type: "string", default: join(root, "bench/.cache/start.md") },
    checkout: { type: "string", default: root },
  },
});
ensureBuilt();
// Node 20 parses this whole file at startup, which takes 50 ms for a system CA bundle.
delete process.env.NODE_EXTRA_CA_CERTS;

const portal = join(options.checkout, "bin/portal");
const etcdctl = binary("etcdctl");
const uncached = { NODE_DISABLE_COMPILE_CACHE: "1" };
const member = (env) => startPortal({ command: [portal, "server"], env });
const etcd = () => startEtcd({ binary: binary("etcd") });
const server = await member();
const node = (...args) => commandMs([process.execPath, ...args]);
const both = (words, env) =>
  [portal, etcdctl].map((tool) => () => commandMs([tool, ...words], env));
const endpointFlag = `--endpoints=${server.endpoint}`;
const importing = 'import { Client } from "portal-kv"';

/**
 * Each row lists its title, its goal, a function that measures Portal and, optionally, one that
 * measures etcd.
 */
const rows = [
  ["a member, until `/health` succeeds", "350", () => memberMs(member), () => memberMs(etcd)],
  ["the same without the compile cache", "", () => memberMs(() => member(uncached))],
  ["`version`", "100", ...both(["version"])],
  ["`put`", "100", ...both(["put", "greeting", "hello", endpointFlag])],
  ["`get`", "100", ...both([endpointFlag, "get", "greeting"])],
  [
    "the same without the compile cache",
    "",
    () => commandMs([portal, endpointFlag, "get", "greeting"], uncached),
  ],
  [`a program of \`${importing}\``, "100", () => node("--input-type=module", "-e", importing)],
  ['a program of `require("portal-kv")`', "100", () => node("-e", 'require("portal-kv")')],
  ["Node's own part of each: an empty program", "", () => node("-e", "0")],
].map(([title, goal, ...measures]) => ({ title, goal, measures, samples: [[], []] }));

for (let round = 0; round < Number(options.rounds); round += 1) {
  for (const { measures, samples } of rows) {
    for (const [at, measure] of measures.entries()) samples[at].push(await measure());
  }
}
await server.stop();

const lines = rows.map(({ title, goal, samples }) => {
  const [ours, theirs] = samples.map(median);
  return [title, goal, formatNumber(theirs), formatNumber(ours), formatRatio(ours, theirs)];
});
const text = [
  `Medians of ${options.rounds} rounds, in turn. ${describeMachine().join("; ")}.`,
  table(["CPU time, ms", "goal", "etcd, etcdctl", "Portal", "ratio"], lines),
].join("\n\n");
console.log(text);
writeTables(options.out, text);

async function memberMs(start) {
  const started = await start();
  const seconds = cpuSeconds(started.pid);
  await started.stop();
  return seconds * 1000;
}

/**
 * Returns a command's CPU time in milliseconds. The last line of bash's `times` has the user and
 * system time of the shell's children.
 */
function commandMs(command, env = {}) {
  const output = execFileSync("bash", ["-c", '"$@" > /dev/null && times', "bash", ...command], {
    cwd: options.checkout,
    env: { ...process.env, ...env, LC_ALL: "C" },
    encoding: "utf8",
  });
  const [, user, system] = /0m([\d.]+)s 0m([\d.]+)s\n$/.exec(output);
  return (Number(user) + Number(system)) * 1000;
}
