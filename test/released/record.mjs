// Records the public API, example programs, data directories, backups, an audit log and a production
// server of the checked-out commit in the next numbered directory. Run it as root on Debian:
//
//     node tools/build.mjs && node test/released/record.mjs
import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { MockS3 } from "../../dist/src/operations/backup/s3/testing/mock-s3.js";
import { recordServer } from "../deploy/released-server.mjs";
import { portalScript, startPortal } from "../support/servers.mjs";
import { auditSearches, searchAuditLog, writeAuditLog } from "./audit-log.mjs";
import { Client, prefix } from "./built-package.mjs";
import { deployWorker } from "./deployed-worker.mjs";
import { addUsers, createWorker, fillStore, rootAccount, writeTail } from "./fill-store.mjs";
import { writeGuidePrograms } from "./guide-programs.mjs";
import { releasedFolder, releases } from "./releases.mjs";
import { runPrograms } from "./run-programs.mjs";
import { contentOf, packBucket, packFolder, s3Series, writePacked } from "./stored-data.mjs";
import { storeValues } from "./stored-values.mjs";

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
  await recordData("deployed", deployWorker);
  await recordData("values", storeValues);
  await recordBackups();
  await recordAuditLog();
  const commit = execFileSync("git", ["rev-parse", "HEAD"], { encoding: "utf8" }).trim();
  await recordServer(join(folder, "server"), commit);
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

/** Records an audit log and the results of searches in it. */
async function recordAuditLog() {
  const logs = mkdtempSync(join(tmpdir(), "portal-audit-"));
  const file = join(logs, "audit.log");
  await writeAuditLog(file);
  const searches = [];
  for (const flags of auditSearches)
    searches.push({ flags, ...(await searchAuditLog(file, flags)) });
  writeFileSync(join(folder, "audit.json"), `${JSON.stringify(searches, undefined, 2)}\n`);
  packFolder(logs, join(folder, "audit"));
  rmSync(logs, { recursive: true });
}

/**
 * Saves the same store in every kind of backup: a snapshot, an archive, and a full backup with two
 * increments both in a directory and on S3. Also records the store's data directory, because only
 * the same cluster can continue a series.
 */
async function recordBackups() {
  const server = await startPortal();
  const s3 = await MockS3.listen();
  const client = new Client({ endpoints: server.endpoint });
  const saved = mkdtempSync(join(tmpdir(), "portal-backups-"));
  const command = [portalScript, `--endpoints=${server.endpoint}`];
  const options = { cwd: saved, env: { ...process.env, ...s3.variables(saved) } };
  const portal = (...words) =>
    promisify(execFile)(process.execPath, [...command, ...words], options);
  const backUp = async () => {
    await portal("backup", "increments");
    await portal("backup", s3Series);
  };
  await fillStore(client);
  await backUp();
  await writeTail(client);
  await backUp();
  await client.delete(prefix("app/0098"));
  await client.put("counter", "last");
  await backUp();
  await portal("snapshot", "save", "snapshot");
  await portal("snapshot", "save", "archive", "--archive");
  const packed = join(folder, "backups");
  const source = join(folder, "data", "backed-up");
  const content = Buffer.from((await contentOf(client)).join("\n"));
  for (const name of [packed, source]) writePacked(`${name}.txt`, content);
  packFolder(saved, packed);
  packBucket(s3, join(folder, "s3"));
  s3.close();
  await client.close();
  await server.terminate();
  packFolder(server.dataDir, source);
  await server.stop();
  rmSync(saved, { recursive: true });
}
