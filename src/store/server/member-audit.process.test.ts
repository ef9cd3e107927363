import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";

test("a program that exits right after a write keeps its audit record", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-audit-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "audit.log");
  const program = `
    import { statSync } from "node:fs";
    import { Portal } from "portal-kv";
    const { client } = await Portal.start({ memory: true, flags: { "audit-log": process.argv[1] } });
    // An exit during the write of AuditStart would rightly leave no AuditStop.
    const isWriting = () => process.getActiveResourcesInfo().some((it) => it.startsWith("FSReq"));
    while (statSync(process.argv[1]).size === 0 || isWriting()) await client.get("a");
    await client.put("last", "1");
    process.exit();`;
  await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program, file]);
  expect(readFileSync(file, "utf8")).toMatch(/"key":"last".*\n.*AuditStop/);
});
