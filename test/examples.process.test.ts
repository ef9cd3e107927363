// Runs the self-contained programs in examples/, and the JavaScript blocks of the guides for
// Node. A block's `// ->` comments state its expected output. The examples that need a server
// are tested in store-examples.process.test.ts.

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { formatWithOptions, promisify } from "node:util";
import { afterAll, expect, test } from "vitest";
import { z } from "zod";
import * as portalKv from "../src/index.ts";
import { removeFolder } from "./support/remove-folder.ts";
import { runExampleIn } from "./support/run-example.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "portal-examples-"));
afterAll(() => removeFolder(folder));

const runExample = (name: string, ...args: string[]) => runExampleIn(folder, name, ...args);

test("examples/embed.mjs persists its data between runs", async () => {
  const data = join(folder, "data");
  expect(await runExample("embed.mjs")).toBe("visit 1, stored at revision 2\nkeys: 1\n");
  expect(await runExample("embed.mjs", data)).toContain("visit 1, stored at revision 2");
  expect(await runExample("embed.mjs", data)).toContain("visit 2, stored at revision 3");
});

test("examples/cluster.mjs keeps its data after the leader stops", async () => {
  expect(await runExample("cluster.mjs")).toBe("members: m1,m2,m3\nstill here\nstill here\n");
});

test.each([["docs/store/node.md", 6]])(
  "%s prints the documented output",
  async (name, minBlocks) => {
    const portal = await portalKv.Portal.start({ memory: true });
    const page = readFileSync(join(root, name), "utf8");
    try {
      const blocks = [...page.matchAll(/^```js\n(.*?)^```$/gms)];
      expect(blocks.length).toBeGreaterThanOrEqual(minBlocks);
      // Run every block twice, because a reader may rerun the program on the same store.
      for (const [, code] of [...blocks, ...blocks]) {
        const promised = [...(code as string).matchAll(/\/\/ -> (.*)$/gm)].map((match) => match[1]);
        expect(await runBlock(code as string, portal.client), code).toEqual(promised);
      }
    } finally {
      await portal.close();
    }
  },
);

test.each([
  ["libraries/grpc.md", 6],
  ["start/first-app.md", 2],
])("docs/%s prints the documented output", async (name, minLines) => {
  const page = readFileSync(join(root, "docs", name), "utf8");
  const project = join(folder, name);
  for (const directory of ["node_modules", "proto"]) {
    mkdirSync(join(project, directory), { recursive: true });
  }
  symlinkSync(root, join(project, "node_modules/portal-kv"));
  symlinkSync(join(root, "node_modules/zod"), join(project, "node_modules/zod"));
  const [, path, proto] = /^```proto\n\/\/ (\S+)\n(.*?)^```$/ms.exec(page) ?? [];
  if (path !== undefined) writeFileSync(join(project, path), proto as string);
  // The blocks form one program.
  const program = [...page.matchAll(/^```js\n(.*?)^```$/gms)].map((match) => match[1]).join("\n");
  writeFileSync(join(project, "page.mjs"), program);
  const promised = [...program.matchAll(/\/\/ -> (.*)$/gm)].map((match) => match[1]);
  const { stdout } = await promisify(execFile)(process.execPath, ["page.mjs"], { cwd: project });
  expect(stdout.trimEnd().split("\n")).toEqual(promised);
  expect(promised.length).toBeGreaterThanOrEqual(minLines);
});

/** Runs a block with `client` and the package's exports in scope, and returns the printed lines. */
async function runBlock(code: string, client: portalKv.Client): Promise<string[]> {
  const lines: string[] = [];
  const log = (...args: unknown[]) => lines.push(formatWithOptions({ colors: false }, ...args));
  const scope = { ...portalKv, z, client, console: { log } };
  const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
  const run = new AsyncFunction(...Object.keys(scope), code) as (...values: unknown[]) => unknown;
  await run(...Object.values(scope));
  return lines;
}
