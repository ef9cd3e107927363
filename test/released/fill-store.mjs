// Writes the contents of a release's recorded data directories: keys of many kinds with a partly
// compacted history, a lease, a worker and users.
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { op, prefix } from "./built-package.mjs";

export const rootAccount = { name: "root", password: "secret" };

const portalScript = fileURLToPath(new URL("../../bin/portal", import.meta.url));
const keysTotal = 1_000;
const keysOfTxn = 100;
/** About 28 years, so that the recorded lease does not expire in future test runs. */
const leaseSeconds = 900_000_000;

export async function fillStore(client) {
  for (const round of [0, 1, 2]) await writeAll(client, round);
  await client.delete(prefix("app/0099"));
  const { revision } = await client.put("counter", "0");
  for (let count = 1; count <= 400; count++) await client.put("counter", String(count));
  await client.kv.compact(revision + 200);

  await client.put(Buffer.from([0, 255, 1, 128]), Buffer.from([0, 1, 2, 255]));
  await client.put("k".repeat(1_000), "long key");
  await client.put("empty", "");
  await client.put("large", "x".repeat(1_000_000));
  await client.put("键/ключ", "值");
  const lease = await client.leases.grant(leaseSeconds, { keepAlive: false });
  await client.put("leased", "yes", { lease });
}

async function writeAll(client, round) {
  for (let first = 0; first < keysTotal; first += keysOfTxn) {
    const puts = Array.from({ length: keysOfTxn }, (_, at) => {
      const number = first + at;
      return op.put(`app/${String(number).padStart(5, "0")}`, `value ${round} of ${number}`);
    });
    await client
      .txn()
      .do(...puts)
      .commit();
  }
}

/** Creates a worker through the CLI, so that it is stored in this version's format. */
export async function createWorker({ endpoints }) {
  const words = ["worker", "create", "demo", "--count", "2", "--cwd", "/", "--no-wait"];
  const command = [portalScript, "--endpoints", endpoints.join(), ...words, "--", "node", "a.js"];
  execFileSync(process.execPath, command);
}

export async function writeTail(client) {
  const puts = Array.from({ length: 50 }, (_, at) => client.put(`tail/${at}`, String(at)));
  await Promise.all(puts);
}

export async function addUsers({ auth }) {
  await auth.roleAdd("app");
  await auth.roleGrantPermission("app", "readwrite", prefix("app/"));
  await auth.userAdd("anna", { password: "geheim" });
  await auth.userGrantRole("anna", "app");
  await auth.userAdd(rootAccount.name, { password: rootAccount.password });
  await auth.userGrantRole(rootAccount.name, "root");
  await auth.enable();
}
