import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { setOomRole, withAppScore } from "./oom-scores.ts";

const unit = readFileSync("deploy/debian/portal-agent.service", "utf8");
const unitScore = Number(/^OOMScoreAdjust=(.*)/m.exec(unit)?.[1]);

test.runIf(process.platform === "linux").for([
  { agent: unitScore, app: 0 },
  { agent: -900, app: -900 },
  { agent: 0, app: 0 },
])("an agent with the score $agent gives its apps $app", async ({ agent, app }) => {
  const proc = mkdtempSync(join(tmpdir(), "portal-proc-"));
  onTestFinished(() => rmSync(proc, { recursive: true }));
  const pathOf = (pid: string) => join(proc, pid, "oom_score_adj");
  for (const pid of ["self", "7"]) {
    mkdirSync(join(proc, pid));
    writeFileSync(pathOf(pid), `${agent}\n`);
  }
  for (const [role, score] of [
    ["app", app],
    ["service", agent],
    ["build", 500],
  ] as const) {
    await setOomRole(7, role, proc);
    expect(Number(readFileSync(pathOf("7"))), role).toBe(score);
  }
  await expect(setOomRole(8, "build", proc)).resolves.toBeUndefined();
  const [program = "", ...words] = await withAppScore(["cat", pathOf("self")], proc);
  expect(Number(execFileSync(program, words))).toBe(app);
});
