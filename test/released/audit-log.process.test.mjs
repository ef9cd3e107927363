// The current version must search the audit log that each release wrote (see audit-log.mjs), and a
// current member must continue it.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { startPortal } from "../support/servers.mjs";
import { searchAuditLog } from "./audit-log.mjs";
import { Client } from "./built-package.mjs";
import { patienceMs, releases } from "./releases.mjs";
import { unpackFolder } from "./stored-data.mjs";

const scratch = useFolder("released-audit");
const recordings = releases().filter(({ folder }) => existsSync(join(folder, "audit")));

describe.for(recordings)("the audit log of release $number", ({ number, folder }) => {
  const searches = JSON.parse(readFileSync(join(folder, "audit.json"), "utf8"));
  const unpack = (name) => {
    const target = join(scratch, `${number}-${name}`);
    unpackFolder(join(folder, "audit"), target);
    return join(target, "audit.log");
  };

  test("each search finds its recorded results", { timeout: patienceMs }, async () => {
    const file = unpack("searched");
    for (const { flags, records, warnings } of searches) {
      const found = await searchAuditLog(file, flags);
      expect(found.records, flags.join(" ")).toMatchObject(records);
      expect(found.warnings).toHaveLength(warnings.length);
    }
  });

  test("a member appends to it", { timeout: patienceMs }, async () => {
    const file = unpack("continued");
    const server = await startPortal({ args: [`--audit-log=${file}`] });
    onTestFinished(() => server.stop());
    const client = new Client({ endpoints: server.endpoint, timeoutMs: patienceMs });
    await client.put("app/new", "yes");
    await client.close();
    await server.terminate();

    const [{ flags, records, warnings }] = searches;
    const found = await searchAuditLog(file, flags);
    const added = { operation: "Put", result: "ok", keys: [{ action: "put", key: "app/new" }] };
    expect(found.records).toMatchObject([...records, added]);
    expect(found.warnings).toHaveLength(warnings.length);
  });
});
