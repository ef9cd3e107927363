import { once } from "node:events";
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { SaveWatcher } from "./watch.mjs";

function setUp(run = () => {}) {
  const folder = mkdtempSync(join(tmpdir(), "portal-watch-"));
  const runs = [];
  const watcher = new SaveWatcher(folder, (saved, _, signal) => {
    runs.push(saved.join());
    return run(signal);
  });
  onTestFinished(() => {
    watcher.close();
    rmSync(folder, { recursive: true });
  });
  /** Saves a file as many editors do, by renaming a copy over it. */
  const save = (path) => {
    const file = join(folder, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}~`, "");
    renameSync(`${file}~`, file);
  };
  return { runs, save, watcher };
}

test("reports every save, also in a new directory, and ignores output and swap files", async () => {
  const { runs, save } = setUp();
  for (const path of ["src/new/a.ts", "src/b.ts", "src/new/a.ts", "src/new/a.ts"]) {
    runs.length = 0;
    for (const file of ["dist/a.js", "src/.a.ts.swp", path]) save(file);
    await expect.poll(() => runs).toContain(path);
  }
});

test("a save aborts a run that hangs, and the next run covers both files", async () => {
  const signals = [];
  const { runs, save, watcher } = setUp((signal) => {
    signals.push(signal);
    return once(signal, "abort");
  });
  save("src/a.ts");
  await expect.poll(() => runs).toContain("src/a.ts");
  save("src/b.ts");
  await expect.poll(() => runs).toContain("src/a.ts,src/b.ts");
  watcher.close();
  expect(signals.filter(({ aborted }) => !aborted)).toEqual([]);
});
