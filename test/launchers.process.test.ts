// Runs the launchers bin/portal and bin/etcd as users and their scripts do.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startPortal } from "./support/servers.mjs";

const root = dirname(import.meta.dirname);

test.skipIf(process.platform !== "linux")(
  "bin/etcd appears in the process list as etcd, with its flags",
  async () => {
    const server = await startPortal({ command: [join(root, "bin/etcd")] });
    onTestFinished(() => server.stop());
    expect(readFileSync(`/proc/${server.pid}/comm`, "utf8")).toBe("etcd\n");
    expect(readFileSync(`/proc/${server.pid}/cmdline`, "utf8")).toMatch(
      /^etcd --name=default .* --log-level=error/,
    );
  },
);

test.each(["bin/portal", "bin/etcd"])(
  "%s reports the required version on an old Node",
  (launcher) => {
    const pretend = 'Object.defineProperty(process.versions, "node", { value: "20.18.3" })';
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(pretend)}`;
    const { status, stderr } = spawnSync(join(root, launcher), ["--help"], {
      env: { ...process.env, NODE_OPTIONS },
      encoding: "utf8",
    });
    expect(stderr).toMatch(
      /^Error: Portal needs Node 20.19 or newer; this is 20.18.3 .*\nHint: .*\n$/,
    );
    expect(status).toBe(1);
  },
);

test("bin/portal runs through the shell and through Node, directly and through symlinks", () => {
  const directory = mkdtempSync(join(tmpdir(), "portal links "));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(root, "bin/portal"), join(directory, "absolute"));
  symlinkSync("absolute", join(directory, "relative"));
  for (const path of [join(root, "bin/portal"), join(directory, "relative")]) {
    expect(spawnSync(path, ["version"]).status, path).toBe(0);
    expect(spawnSync(process.execPath, [path, "version"]).status, path).toBe(0);
  }
  expect(spawnSync("sh", ["portal", "version"], { cwd: join(root, "bin") }).status).toBe(0);
});

const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const entryFiles = Object.values<{ default?: string; require: { default: string } }>(
  exports,
).flatMap((entry) => (entry.default ? [entry.default, entry.require.default] : []));

test.each(entryFiles)("%s reports the required version on an old Node", (file) => {
  const program = `
    Object.defineProperty(process.versions, "node", { value: "18.20.8" });
    delete Array.prototype.toReversed;
    import("${file}").catch((error) => console.log(error.message));`;
  const { stdout } = spawnSync(process.execPath, ["-e", program], { cwd: root, encoding: "utf8" });
  expect(stdout).toBe("Portal needs Node 20.19 or newer; this is 18.20.8\n");
});
