// Writes the audit log of a recorded release, and searches it with `portal audit`. The log has a
// compressed backup and a crash, and holds changes, reads, logins, refusals and ended leases.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { portalScript, startPortal } from "../support/servers.mjs";
import { until } from "../support/until.mjs";
import { Client, op, prefix } from "./built-package.mjs";
import { addUsers } from "./fill-store.mjs";

/** The flags of the searches whose results are recorded. */
export const auditSearches = [
  ["--prefix", "app/"],
  ["--key", "app/leased"],
  ["--key", "\\x00\\xff"],
  ["--caller", "anna"],
];

/**
 * Returns the records that match `flags`, and the command's warnings.
 * @param {string} file
 * @param {string[]} flags
 * @returns {Promise<{ records: object[], warnings: string[] }>}
 */
export async function searchAuditLog(file, flags) {
  const words = [portalScript, "audit", file, "-w", "json", ...flags];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words);
  const records = (stdout.match(/.+/g) ?? []).map((line) => JSON.parse(line));
  return { records, warnings: stderr.match(/^Warning: .*/gm) ?? [] };
}

/** @param {string} file The log's path, in an empty directory. */
export async function writeAuditLog(file) {
  const dataDir = mkdtempSync(join(tmpdir(), "portal-audited-"));
  const args = [
    `--audit-log=${file}`,
    "--audit-read-prefixes=app/secret",
    '--log-rotation-config-json={"maxsize": 1, "compress": true}',
  ];
  const killed = await startPortal({ dataDir, args });
  await changeKeys(killed.endpoint, file);
  await killed.kill();
  const stopped = await startPortal({ dataDir, args });
  await callAsUsers(stopped.endpoint);
  await stopped.terminate();
  rmSync(dataDir, { recursive: true });
}

/**
 * @param {string} endpoints
 * @param {string} file
 */
async function changeKeys(endpoints, file) {
  const client = new Client({ endpoints });
  const lease = await client.leases.grant(3600, { keepAlive: false });
  await client.put("app/leased", "yes", { lease });
  await client.put(Buffer.from([0, 255]), "binary");
  await client.txn().do(op.put("app/jobs/1", "a"), op.put("app/键", "b")).commit();
  // These records exceed the size at which the log rotates.
  for (let count = 0; count < 300; count++) await client.put("k".repeat(5_000), "filler");
  await until("the log has no compressed backup", () => {
    const names = readdirSync(dirname(file));
    return names.length === 2 && names.some((name) => name.endsWith(".gz"));
  });
  await client.delete(prefix("app/jobs/"));
  await client.leases.revoke(lease.id);
  await client.put("app/expiring", "yes", { ttlMs: 2_000 });
  await until("no lease has expired", () => readFileSync(file, "utf8").includes("LeaseExpire"));
  await client.close();
}

/** @param {string} endpoints */
async function callAsUsers(endpoints) {
  const anonymous = new Client({ endpoints });
  await addUsers(anonymous);
  const anna = new Client({ endpoints, auth: { name: "anna", password: "geheim" } });
  await anna.put("app/secret", "value");
  await anna.get("app/secret");
  await assert.rejects(anna.put("forbidden", "value"));
  await assert.rejects(anonymous.get("app/secret"));
  await Promise.all([anna.close(), anonymous.close()]);
}
