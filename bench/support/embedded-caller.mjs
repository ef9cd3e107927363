// A program with an embedded store, for the section "embedded". It answers each message with the time
// that the calls took, and with the CPU time since its last answer.
//
//     node embedded-caller.mjs DIRECTORY                            uses SQLite
//     node embedded-caller.mjs DIRECTORY CHECKOUT default|blocking  uses Portal
import { join } from "node:path";

const [directory, checkout, mode] = process.argv.slice(2);
const padding = "x".repeat(200);
const hourMs = 3_600_000;
const calls = await (checkout ? portalCalls() : sqliteCalls());
let lastUsage = process.cpuUsage();

process.on("disconnect", () => process.exit());
process.on("message", async ({ row, pass, keys, first, count }) => {
  const startedMs = performance.now();
  // The prime stride visits every key once, out of order.
  for (let at = first; at < first + count; at += 1)
    await calls[row](`account/${(at * 104_729) % keys}`, padding + pass);
  const micros = 1000 * (performance.now() - startedMs);
  const { user, system } = process.cpuUsage(lastUsage);
  lastUsage = process.cpuUsage();
  process.send({ micros, cpuMicros: user + system });
});
process.send("ready");

async function portalCalls() {
  const { Portal } = await import(join(checkout, "dist/src/index.js"));
  const flags = mode === "blocking" ? { "blocking-wal-writes": "true" } : {};
  const { client } = await Portal.start({ dataDir: directory, flags });
  return {
    Put: (key, value) => client.put(key, value),
    Get: async (key) => check((await client.get(key))?.text),
    "Put with a TTL": (key, value) => client.put(`expiring/${key}`, value, { ttlMs: hourMs }),
    Update: (key) => client.update(`count/${key}`, (kv) => increment(kv?.text)),
  };
}

async function sqliteCalls() {
  const { DatabaseSync } = await import("node:sqlite");
  const database = new DatabaseSync(join(directory, "app.db"));
  database.exec("PRAGMA journal_mode = WAL");
  database.exec("PRAGMA synchronous = FULL");
  database.exec("CREATE TABLE items (name TEXT PRIMARY KEY, body TEXT, expiry INTEGER)");
  const [replace, select, begin, commit] = [
    "REPLACE INTO items VALUES (?, ?, ?)",
    "SELECT body FROM items WHERE name = ?",
    "BEGIN IMMEDIATE",
    "COMMIT",
  ].map((statement) => database.prepare(statement));
  return {
    Put: (key, value) => replace.run(key, value, null),
    Get: (key) => check(select.get(key)?.body),
    "Put with a TTL": (key, value) => replace.run(`expiring/${key}`, value, Date.now() + hourMs),
    Update(key) {
      begin.run();
      replace.run(`count/${key}`, increment(select.get(`count/${key}`)?.body), null);
      commit.run();
    },
  };
}

function increment(text = "0") {
  return String(Number(text) + 1);
}

function check(text) {
  if (!text?.startsWith(padding)) throw new Error(`a get returned ${text}`);
}
