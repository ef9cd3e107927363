// Measures an Express app on embedded Portal beside better-sqlite3 (../support/express-workload.mjs).
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setUpApps } from "../support/express-workload.mjs";

export { prepare, run } from "../support/express-workload.mjs";
export const title = "Sessions and rate limits in Express, on an embedded store";
export const baseline = "SQLite";
export const isConcurrent = true;

export function setUp(context) {
  return setUpApps(context, (isBlocking) => {
    const kind = isBlocking ? "blocking" : "embedded";
    const directory = mkdtempSync(join(context.folder, "app-"));
    return { args: [context.server.root ? kind : "sqlite", directory], pids: [] };
  });
}
