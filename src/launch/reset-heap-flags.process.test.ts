import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";
import { heapFlags } from "../io/runtime/heap-flags.ts";

const launcher = join(import.meta.dirname, "../../bin/portal.cjs");

/** Runs `code` in a new process, and returns V8's state after it. */
function stateAfter(flags: string[], code = ""): { cacheTag: number; heapBytes: number } {
  const script = `${code};
    const v8 = require("node:v8");
    const heapBytes = v8.getHeapStatistics().heap_size_limit;
    require("node:fs").writeSync(1, JSON.stringify({ cacheTag: v8.cachedDataVersionTag(), heapBytes }));
    process.exit();`;
  const env = { NODE_DISABLE_COMPILE_CACHE: "1" };
  return JSON.parse(`${execFileSync(process.execPath, [...flags, "-e", script], { env })}`);
}

test("a server keeps its heap sizes, and can still use Node's precompiled modules", () => {
  const flags = heapFlags(Number.POSITIVE_INFINITY);
  expect(stateAfter(flags, `require(${JSON.stringify(launcher)})`)).toEqual({
    cacheTag: stateAfter([]).cacheTag,
    heapBytes: stateAfter(flags).heapBytes,
  });
});
