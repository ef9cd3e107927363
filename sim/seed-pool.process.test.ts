import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { runInPool } from "./seed-pool.ts";

const program = `process.on("message", (seed) => {
  while (seed === 2);
  if (seed === 3) process.exit(7);
  process.send({ seed, failure: seed === 4 ? "wrong" : undefined });
});`;

test("seeds that hang, crash or fail do not stop the later ones", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-pool-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = join(folder, "seeds.mjs");
  writeFileSync(script, program);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());

  const reports: unknown[] = [];
  const options = { command: [script], jobs: 1, seedTimeoutMs: 9000 } as const;
  await runInPool([1, 2, 3, 4, 5].values(), options, ({ seed, failure }) => {
    reports.push([seed, failure]);
    if (seed === 1) setImmediate(() => vi.advanceTimersByTime(9000));
  });
  expect(reports).toEqual([
    [1, undefined],
    [2, "hang: no result within 9 s"],
    [3, "crash: the process exited with status 7"],
    [4, "wrong"],
    [5, undefined],
  ]);
});
