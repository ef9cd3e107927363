// Records the public API, example programs, data directories and backups of the checked-out version
// in the next numbered directory. Run it for each release:
//
//     node tools/build.mjs && node test/released/record.mjs
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { portalScript, startPortal } from "../support/servers.mjs";
import { Client, prefix } from "./built-package.mjs";
import { addUsers, createWorker, fillStore, rootAccount, writeTail } from "./fill-store.mjs";
import { writeGuidePrograms } from "./guide-programs.mjs";
import { releasedFolder, releases } from "./releases.mjs";
import { runPrograms } from "./run-programs.mjs";
import { contentOf, packFolder, writePacked } from "./stored-data.mjs";

const examples = fileURLToPath(new URL("../../examples", import.meta.url));
/** Groups of commands that run together, in the format of `runPrograms`. */
const runs = [
  ["embed.mjs DATA", "embed.mjs DATA"],
  ["cluster.mjs"],
  ["service.mjs ENDPOINT &", "service-client.mjs ENDPOINT Ann"],
  ["together.mjs ENDPOINT"],
];
/** Examples that need only a running server. */
const clients = ["client.mjs", "broker.mjs", "cache.mjs", "resolver.mjs"];

const folder = join(releasedFolder, String((releases().at(-1)?.number ?? 0) + 1));
mkdirSync(folder);
try {
  recordSurface();
  await recordPrograms();
  await recordData("plain", createWorker);
  await recordData("killed", writeTail);
  await recordData("users", addUsers);
  await recordBackups();
  console.log(`recorded in ${folder}`);
} catch (error) {
  rmSync(folder, { recursive: true });
  throw error;
}

function recordSurface() {
  const script = fileURLToPath(new URL("surface.mjs", import.meta.url));
  writeFileSync(join(folder, "surface.txt"), execFileSync(process.execPath, [script]));
}

async function recordPrograms() {
  const programs = join(folder, "programs");
  mkdirSync(programs);
  for (const name of readdirSync(examples)) {
    if (/\.(?:mjs|proto)$/.test(name)) copyFileSync(join(examples, name), join(programs, name));
  }
  const together = [...writeGuidePrograms(programs), ...clients];
  const lines = [
    "// Runs the programs that need only a server. They share one process because loading the package takes longer than running them.",
    ...together.map((name) => `await import("./${name}");`),
  ];
  writeFileSync(join(programs, "together.mjs"), `${lines.join("\n")}\n`);
  const outputs = [];
  for (const run of runs) {
    const prints = await runPrograms(programs, run);
    if (prints.some((line) => / ended with (?!0$)/.test(line))) {
      throw new Error(`Cannot record a program that fails:\n${prints.join("\n")}`);
    }
    outputs.push({ run, prints });
  }
  writeFileSync(join(programs, "runs.json"), `${JSON.stringify(outputs, undefined, 2)}\n`);
}

/** Records a data directory and the contents that clients see, which later versions must match. */
async function recordData(name, finish) {
  const server = await startPortal();
  const anonymous = new Client({ endpoints: server.endpoint });
  await fillStore(anonymous);
  await finish(anonymous);
  const client = new Client({ endpoints: server.endpoint, auth: rootAccount });
  const packed = join(folder, "data", name);
  writePacked(`${packed}.txt`, Buffer.from((await contentOf(client)).join("\n")));
  await Promise.all([client.close(), anonymous.close()]);
  await (name === "killed" ? server.kill() : server.terminate());
  packFolder(server.dataDir, packed);
  await server.stop();
}

/** Saves the same store in every kind of backup: a snapshot, an archive, and a full backup with two increments. */
async function recordBackups() {
  const server = await startPortal();
  const client = new Client({ endpoints: server.endpoint });
  const saved = mkdtempSync(join(tmpdir(), "portal-backups-"));
  const portal = (...words) =>
    execFileSync(process.execPath, [portalScript, `--endpoints=${server.endpoint}`, ...words], {
      cwd: saved,
    });
  await fillStore(client);
  portal("backup", "increments");
  await writeTail(client);
  portal("backup", "increments");
  await client.delete(prefix("app/0098"));
  await client.put("counter", "last");
  portal("backup", "increments");
  portal("snapshot", "save", "snapshot");
  portal("snapshot", "save", "archive", "--archive");
  const packed = join(folder, "backups");
  writePacked(`${packed}.txt`, Buffer.from((await contentOf(client)).join("\n")));
  packFolder(saved, packed);
  await client.close();
  await server.stop();
  rmSync(saved, { recursive: true });
}
