import { chownSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test, vi } from "vitest";
import { ChunkLoader } from "./chunk-loader.ts";
import { CodeCache } from "./code-cache.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "portal-code-"));
  return () => rmSync(folder, { recursive: true });
});

/**
 * Runs a program once. Returns the exports of its main chunk and the names of the chunks that had
 * to be compiled.
 */
function run(chunks: Record<string, string>, cache = new CodeCache(folder)) {
  const write = vi.spyOn(cache, "write");
  const readChunk = (name: string) => Buffer.from(chunks[name] as string);
  const loader = new ChunkLoader({ folder }, { readChunk, require: (name) => `<${name}>`, cache });
  const result = loader.load("main");
  loader.saveCache();
  return { result, compiled: write.mock.calls.map(([name]) => name) };
}

const one = { main: "module.exports = 1" };

test("runs each chunk once despite circular imports, and compiles it only in the first run", () => {
  const chunks = {
    main: 'exports.runs = 0; require("./other"); exports.other = require("./other") // end',
    other: 'require("./main").runs++; module.exports = require("node:fs")',
  };
  const result = { runs: 1, other: "<node:fs>" };
  expect(run(chunks)).toEqual({ result, compiled: ["main", "other"] });
  expect(run(chunks)).toEqual({ result, compiled: [] });
});

test("does not cache the exports of a chunk that threw", () => {
  const main = 'try { require("./bad") } catch {} require("./bad")';
  expect(() => run({ main, bad: 'throw new Error("bad")' })).toThrow("bad");
});

test("does not run stale code for a changed source of the same length", () => {
  run(one);
  expect(run({ main: "module.exports = 2" })).toEqual({ result: 2, compiled: ["main"] });
});

test("rewrites a corrupt or truncated cache file", () => {
  run(one);
  const path = join(folder, "main");
  const sound = readFileSync(path);
  const flipped = sound.map((byte, at) => (at === sound.length - 20 ? ~byte : byte));
  for (const bytes of [flipped, sound.subarray(0, 100), Buffer.alloc(0)]) {
    writeFileSync(path, bytes);
    expect(run(one)).toEqual({ result: 1, compiled: ["main"] });
    expect(run(one).compiled).toEqual([]);
  }
});

test.runIf(process.getuid?.() === 0)(
  "does not run another user's cached code or use their home directory",
  () => {
    run(one);
    chownSync(join(folder, "main"), 1234, 1234);
    expect(run(one).compiled).toEqual(["main"]);
    chownSync(folder, 1234, 1234);
    expect(CodeCache.open({ HOME: folder }, folder)).toBeUndefined();
  },
);

test("tolerates an unwritable cache, and can be disabled", () => {
  writeFileSync(join(folder, "file"), "");
  expect(run(one, new CodeCache(join(folder, "file/below"))).result).toBe(1);
  expect(CodeCache.open({}, folder)).toBeDefined();
  expect(CodeCache.open({ NODE_DISABLE_COMPILE_CACHE: "1" }, folder)).toBeUndefined();
});
