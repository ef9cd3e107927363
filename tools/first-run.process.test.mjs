// Tests a clone's scripts with unexpected environments and arguments.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { patience } from "../src/base/testing/patience.ts";
import { freePorts } from "../test/support/free-ports.mjs";
import { LocalCluster } from "./cluster/local-cluster.mjs";
import { lockHash, root } from "./support.mjs";

test("the build tools are installed under NODE_ENV=production, also after an install without them", () => {
  const clone = bareClone();
  const env = { NODE_ENV: "production", npm_config_offline: "true" };
  write(clone, "compiler/package.json", {
    name: "compiler",
    version: "1.0.0",
    bin: { tsc: "tsc" },
  });
  write(clone, "compiler/tsc", "");
  write(clone, "library/package.json", { name: "library", version: "1.0.0" });
  write(clone, "package.json", {
    dependencies: { library: "file:library" },
    devDependencies: { compiler: "file:compiler" },
  });
  expect(run(clone, ["npm", "install", "--no-audit"], env).status).toBe(0);
  const script = `import("./tools/support.mjs").then(({ ensureInstalled, hasBuildTools }) => {
    console.log("before: " + hasBuildTools());
    ensureInstalled();
    console.log("after: " + hasBuildTools());
  })`;
  expect(run(clone, ["node", "-e", script], env).output).toMatch(/before: false.*after: true/s);
});

test("a clone that was built and then pruned runs without an install", () => {
  const clone = bareClone();
  const sources = [
    "package.json",
    "tsconfig.json",
    "tsconfig.build.json",
    "proto/a",
    "src/a",
    "sim/a",
  ];
  for (const name of [...sources, "dist/.stamp"]) write(clone, name, {});
  cpSync(join(root, "package-lock.json"), join(clone, "package-lock.json"));
  writeFileSync(join(clone, "dist/.stamp"), lockHash());
  write(clone, "node_modules/.package-lock.json", {});
  const later = new Date(Date.now() + 60_000);
  for (const name of ["package-lock.json", "node_modules/.package-lock.json"])
    utimesSync(join(clone, name), later, later);
  const script = 'import("./tools/build.mjs").then((build) => build.ensureRunnable())';
  expect(run(clone, ["node", "-e", script], { npm_config_offline: "true" })).toEqual({
    status: 0,
    output: "",
  });
});

test("a global install from git fails and names a method that works", () => {
  const env = { npm_config_global: "true", _PACOTE_NO_PREPARE_: "git+file:///portal" };
  expect(run(bareClone(), ["node", "tools/prepare.mjs"], env)).toEqual({
    status: 1,
    output: expect.stringContaining("npm pack URL"),
  });
});

test("npm pack omits the prepare script, and leaves package.json as it was", () => {
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  expect(scripts, "A failed `npm pack` has renamed this script").toHaveProperty("prepare");
  const clone = bareClone();
  const manifest = { name: "portal-kv", version: "1.0.0", files: [], scripts };
  const path = join(clone, "package.json");
  write(clone, "package.json", manifest);
  utimesSync(path, 1_000, 1_000);
  writeFileSync(join(clone, "tools/prepare.mjs"), "");
  expect(run(clone, ["npm", "pack", "--offline"])).toMatchObject({ status: 0 });
  const packed = run(clone, ["tar", "-xOzf", "portal-kv-1.0.0.tgz", "package/package.json"]);
  expect(JSON.parse(packed.output).scripts).not.toHaveProperty("prepare");
  expect(readFileSync(path, "utf8")).toBe(JSON.stringify(manifest));
  expect(statSync(path).mtimeMs).toBe(1_000_000);
});

test.each([
  ["tools/start.mjs", "--help"],
  ["tools/package.mjs", "--output"],
  ["tools/sim.mjs", "--seed=x"],
])("%s %s prints its usage", (script, flag) => {
  expect(run(root, ["node", script, flag]).output).toMatch(/^Usage:\s+npm /m);
});

test.each(["start", "build", "test", "cluster", "package", "sim"])(
  "npm run %s reports the required Node version",
  (script) => {
    const old = 'Object.defineProperty(process, "versions", { value: { node: "18.20.8" } })';
    const command = ["node", `--import=data:text/javascript,${old}`, `tools/${script}.mjs`];
    expect(run(bareClone(), command)).toEqual({
      status: 1,
      output: expect.stringMatching(/^portal: Portal needs Node 20.19 or newer; this is 18.20.8/),
    });
  },
);

test("a cluster whose port is in use leaves its directory empty", async () => {
  const other = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  const folder = newFolder();
  const flags = [`--port=${other.address().port}`, `--data-dir=${folder}`];
  expect(run(root, ["node", "tools/cluster.mjs", ...flags]).output).toContain("is in use");
  expect(readdirSync(folder)).toEqual([]);
});

test("a cluster reports why a member fails to start", async () => {
  const [port] = await freePorts(1);
  const Client = class {};
  const serverArguments = ["--snapshot-cont=1"];
  const cluster = new LocalCluster({ folder: newFolder(), size: 1, port, Client, serverArguments });
  cluster.members[0].start();
  await expect.poll(() => cluster.events.at(-1), patience).toMatch(/m1: flag .* --snapshot-cont$/);
});

test("a fresh cluster repairs the member that the hotkey damages, and spares the last sound copy", async () => {
  const { Client } = await import("../src/client/client.ts");
  const ports = await freePorts(16);
  const port = ports.find((first) => [1, 2, 3].every((step) => ports.includes(first + step)));
  expect(port).toBeDefined();
  const cluster = new LocalCluster({ folder: newFolder(), size: 2, port, Client });
  onTestFinished(() => cluster.stop());
  await cluster.start();
  const poll = (read) => expect.poll(() => cluster.refresh().then(read), patience);
  await poll(() => cluster.members.every(({ isHealthy }) => isHealthy)).toBe(true);
  const [first, second] = cluster.members;
  await cluster.damage(first);
  await poll(() => cluster.events.join()).toContain("m1 has repaired itself");
  await first.stop();
  await cluster.damage(second);
  expect(cluster.events.at(-1)).toContain("cannot damage m2");
});

function run(cwd, [command, ...args], more = {}) {
  // npm's own variables would point an install at the repository.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("npm_"));
  const env = { ...Object.fromEntries(inherited), ...more };
  const { status, stdout, stderr } = spawnSync(command, args, { cwd, env, encoding: "utf8" });
  return { status, output: stdout + stderr };
}

/** Returns a directory that has only tools/ and no installed packages. */
function bareClone() {
  const folder = newFolder();
  cpSync(join(root, "tools"), join(folder, "tools"), { recursive: true });
  return folder;
}

function write(folder, name, json) {
  mkdirSync(dirname(join(folder, name)), { recursive: true });
  writeFileSync(join(folder, name), JSON.stringify(json));
}

function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), "portal-first-run-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
