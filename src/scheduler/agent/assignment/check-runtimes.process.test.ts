import { chmodSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemTreeDisk } from "../../../io/disk/tree-disk.ts";
import { type Processes, systemProcesses } from "../../../io/process/processes.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { logFileName } from "../instance/logs/log-files.ts";
import { createCheckRuntimes } from "./check-runtimes.ts";

const root = mkdtempSync(join(tmpdir(), "portal-runtimes-"));
afterAll(() => rmSync(root, { recursive: true }));

const engines = (node: unknown) => JSON.stringify({ engines: { node } });

test.each([
  ["package.json", engines(">=22"), /Node >=22, but `node` on this server is 18.19.0/],
  ["package.json", `\uFEFF${engines("16.x ||\n^20")}`, /Node 16.x \|\| \^20, but/],
  [".python-version", "3.13.1\n", /Python 3.13, but `python3` on this server is 3.11.2/],
  [".python-version", "# 3.11\r\ncpython@3.1\r\n", /Python 3.1, but/],
  [".python-version", Buffer.from("\uFEFF3.12\r\n", "utf16le"), /Python 3.12, but/],
])("reports and logs a mismatch with %s (%#)", async (file, content, message) => {
  const { check, release } = project(file, content);
  expect(await check()).toEqual([expect.stringMatching(message)]);
  expect(readFileSync(join(release, logFileName), "utf8")).toMatch(message);
});

test.each([
  ...[">=18", "lts/*", "", 22, null].map((range) => ["package.json", engines(range)]),
  ["package.json", "{"],
  ...["3.11.9", "3", "3.13\n3.11", "system", "my-env", ""].map((it) => [".python-version", it]),
])("accepts %s with %j", async (file, content) => {
  expect(await project(file, content).check()).toEqual([]);
});

test("says nothing if the interpreter is missing, fails or hangs", async () => {
  const { check, directory } = project("package.json", engines("22"));
  writeFileSync(join(directory, "bin/node"), "#!/bin/sh\nexit 1");
  expect(await check()).toEqual([]);
  writeFileSync(join(directory, "bin/node"), "#!/bin/sh\nexec /bin/sleep 1000");
  const run: Processes["run"] = (options) =>
    systemProcesses().run({ ...options, timeoutMs: options.timeoutMs / 100 });
  expect(await check({ run })).toEqual([]);
  rmSync(join(directory, "bin/node"));
  expect(await check()).toEqual([]);
});

test("does not follow a link, because the agent may read more than the app", async () => {
  const { check, directory } = project("other", "3.13");
  symlinkSync("other", join(directory, ".python-version"));
  expect(await check()).toEqual([]);
});

/** The project is in a subdirectory of its release, and has interpreters in its own PATH. */
function project(file: string, content: string | Buffer) {
  const release = mkdtempSync(join(root, "release"));
  const directory = join(release, "web");
  for (const [program, version] of Object.entries({ node: "v18.19.0", python3: "Python 3.11.2" })) {
    writeTree(directory, { [`bin/${program}`]: `#!/bin/sh\necho ${version}` });
    chmodSync(join(directory, "bin", program), 0o755);
  }
  writeFileSync(join(directory, file), content);
  const spec = workerSpecSchema.parse({ name: "shop", run: { shell: "true" }, directory });
  const check = (processes: Pick<Processes, "run"> = systemProcesses()) =>
    createCheckRuntimes({ environment: process.env }, { disk: systemTreeDisk, processes })(
      { spec, environment: { PATH: "bin" }, folder: release },
      { release, directory: "web" },
    );
  return { check, release, directory };
}
