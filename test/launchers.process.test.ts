// Runs the launchers bin/portal and bin/etcd as users and their scripts do.
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { heapFlags } from "../src/io/runtime/heap-flags.ts";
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

test("bin/portal keeps Node from reading a command's --env-file", () => {
  const args = ["worker", "create", "demo", "--env-file", "no-such-file", "--", "true"];
  const { stderr } = spawnSync(join(root, "bin/portal"), args, { encoding: "utf8" });
  expect(stderr).toContain("cannot read no-such-file");
});

test.each([
  ["0::/pod/box", "pod/memory.max", 256, ""],
  ["0::/", "memory.max", 900, "--max-old-space-size=700"],
  ["0::/", "memory.max", 2048, "--max_semi_space_size=4"],
  ["4:memory:/docker/box", "memory/memory.limit_in_bytes", 500, ""],
  ["4:memory:/", "memory/memory.limit_in_bytes", 2 ** 42, ""],
])("bin/portal.sh chooses the executable's heap flags in %s", (group, file, limitMiB, options) => {
  const directory = mkdtempSync(join(tmpdir(), "portal-cgroup-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const files = {
    "portal.sh": readFileSync(join(root, "bin/portal.sh"), "utf8")
      .replaceAll("/sys/fs/cgroup", ".")
      .replaceAll("/proc/self/cgroup", "groups"),
    node: '#!/bin/sh\necho "$@"',
    groups: `5:cpu:/other\n${group}\n`,
    "pod/box/memory.max": "max\n",
    [file]: `${BigInt(limitMiB) << 20n}\n`,
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text, { mode: 0o755 });
  }
  const env = { PATH: directory, NODE_OPTIONS: options };
  const shell = spawnSync("/bin/sh", ["portal.sh", "etcd"], { cwd: directory, env });
  expect(`${shell.stdout}${shell.stderr}`).toBe(
    `${heapFlags(limitMiB, options).join(" ")} portal etcd\n`,
  );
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
