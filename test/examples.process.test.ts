// Runs the self-contained programs in examples/, and the JavaScript blocks of the guides for
// Node. A block's `// ->` comments state its expected output. The examples that need a server
// are tested in store-examples.process.test.ts.

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";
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

test.each([
  ["libraries/grpc.md", 6, 1],
  ["start/first-app.md", 2, 1],
  // A reader may run the program again on the same store.
  ["store/node.md", 20, 2],
])("docs/%s prints the documented output and exits", async (name, minLines, runs) => {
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
  for (let run = 0; run < runs; run++) {
    const { stdout } = await promisify(execFile)(process.execPath, ["page.mjs"], { cwd: project });
    expect(stdout.trimEnd().split("\n")).toEqual(promised);
  }
  expect(promised.length).toBeGreaterThanOrEqual(minLines);
});
