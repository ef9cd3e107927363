// Runs `portal worker import --dry-run` on files that a test provides.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";
import { runCommandLine } from "../../cli.ts";
import { testIo } from "../../testing/test-io.ts";

/**
 * Writes the files to a new directory and imports the first one. A null value is a file that does
 * not exist. In the result, the directory's path is replaced by HERE.
 */
export async function imported(files: Record<string, string | Buffer | null>, ...flags: string[]) {
  const folder = mkdtempSync(join(tmpdir(), "portal-import-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    if (content !== null)
      writeFileSync(join(folder, name), content, {
        mode: name.startsWith("path/") ? 0o755 : 0o644,
      });
  }
  const { io, out, err } = testIo({ env: { GIVEN: "given", PATH: join(folder, "path") } });
  const file = join(folder, Object.keys(files)[0] as string);
  const exitCode = await runCommandLine(
    ["worker", "import", file, "--dry-run", "-w", "json", ...flags],
    io,
  );
  const { workers = [], notes } = JSON.parse(out().replaceAll(folder, "HERE") || "{}");
  return {
    exitCode,
    err: err(),
    workers,
    notes,
    spec: workers[0]?.spec,
    workerNotes: String(workers[0]?.notes),
  };
}
