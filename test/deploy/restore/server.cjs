// Stores uploads, and reports the state of the database that writer.sh keeps changing.
const { execFileSync } = require("node:child_process");
const { readdirSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:http");

const query = "PRAGMA integrity_check; SELECT sum(balance), max(balance) FROM accounts";
/** If uploads/ is a whole volume, Portal keeps hidden directories in it. */
const listUploads = () => readdirSync("uploads").filter((name) => !name.startsWith("."));

createServer((request, response) => {
  if (request.method === "POST") writeFileSync(`uploads${request.url}`, "");
  if (request.url !== "/database") return response.end(listUploads().join(" "));
  response.end(execFileSync("sqlite3", ["-cmd", ".timeout 30000", "db.sqlite3", query]));
}).listen(process.env.PORT);
