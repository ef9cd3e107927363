import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Client } from "../../client/index.ts";
import { tarOf, writeTree } from "../../io/archive/testing/archives.ts";
import { Portal } from "../../portal.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

let portal: Portal;
let root: string;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  root = mkdtempSync(join(tmpdir(), "portal-deploy-"));
});
afterAll(async () => {
  await portal.close();
  rmSync(root, { recursive: true, force: true });
});

/** Runs a `portal worker` command. "~" stands for the temporary directory. */
async function worker(line: string, variables: Record<string, string> = {}) {
  const env = { PORTAL_ENDPOINTS: portal.endpoints.join(","), ...variables };
  const { io, out, err } = testIo({ env });
  const words = line.split(" ").map((word) => word.replace("~", root));
  const exitCode = await runCommandLine(["worker", ...words], io);
  return { exitCode, out: out(), err: err() };
}

const specOf = async (name: string) => JSON.parse((await worker(`show ${name} -w json`)).out).spec;

test("a deploy keeps the other settings, ignores unchanged code, and can be rolled back", async () => {
  writeTree(root, { "app/src/a.js": "1" });
  await worker("create web -n 3 -e A=1 -- node a.js");
  const { out } = await worker("deploy web ~/app --no-wait --cwd src B=2");
  expect(out).toMatch(/^web: deploying release [0-9a-f]{12} \(\d+ B\) as generation 2\n$/);
  const first = await specOf("web");
  expect(first).toMatchObject({ count: 3, directory: "src", environment: { A: "1", B: "2" } });
  writeTree(root, { "app/.git/HEAD": "", "app/a.log": "" });
  expect((await worker("deploy web ~/app --no-wait --exclude *.log")).out).toContain("unchanged");
  expect((await worker("deploy web ~/app --no-wait")).out).toContain("unchanged");
  expect((await worker("deploy web ~/app --drop-exclude a")).err).toContain("its patterns: *.log");
  await worker("deploy web ~/app --no-wait --drop-exclude *.log");
  expect(await specOf("web")).toEqual({ ...first, artifact: { sha256: expect.any(String) } });
  expect(await specOf("web")).not.toEqual(first);
  await worker("rollback web");
  expect(await specOf("web")).toEqual(first);
  await worker("deploy web ~/app --no-wait --unset A");
  expect((await specOf("web")).environment).toEqual({ B: "2" });
  expect((await worker("exec web -- true")).err).toContain("no agent is registered");
});

test.each([
  ["stop-first", "create NAME -- x"],
  ["start-first", "create NAME --port PORT -- x"],
  ["start-first", "create NAME --domain NAME.test -- x"],
  ["stop-first", "create NAME -- x; set NAME --port PORT"],
  ["start-first", "create NAME -- x; set NAME --domain NAME.test"],
  ["start-first", "create NAME -- x; deploy NAME ~/order --no-wait --port PORT"],
  ["stop-first", "deploy NAME ~/order --no-wait --port PORT --keep data -- x"],
  ["start-first", "deploy NAME ~/order --no-wait --port PORT --keep data --count 2 -- x"],
  ["stop-first", "create NAME --port PORT --update stop-first -- x; deploy NAME ~/order --no-wait"],
  ["stop-first", "deploy NAME ~/order --no-wait --port PORT --update stop-first -- x"],
])("the update order is %s after %s", async (order, lines) => {
  writeTree(root, { "order/a": "" });
  for (const line of lines.split("; "))
    await worker(line.replaceAll("NAME", "order").replace("PORT", "8123"));
  expect((await specOf("order")).update.order).toBe(order);
  await worker("delete order");
});

/** Deploys the code `version`, and returns the command's notes. */
async function deployVersion(name: string, version: string, flags = "") {
  writeTree(root, { [`${name}/version`]: version });
  const { exitCode, err } = await worker(`deploy ${name} ~/${name} --no-wait ${flags}`.trim());
  expect(exitCode, err).toBe(0);
  return err;
}

test("only a deploy of other code regains the settings that a rollback has removed", async () => {
  await deployVersion("back", "1", "-- x");
  await deployVersion("back", "2", "--keep data --release migrate");
  expect((await worker("rollback back")).err).toMatch(/replaces the code:.*release: .*keep: /s);
  await deployVersion("back", "1", "A=1");
  expect(await specOf("back")).not.toHaveProperty("keep");
  expect(await deployVersion("back", "3", "--unset releaseCommand")).toContain("back: keep. ");
  expect(await specOf("back")).toMatchObject({ keep: ["data"], environment: { A: "1" } });
  expect(await deployVersion("back", "4")).not.toContain("Using");
  expect(await specOf("back")).not.toHaveProperty("releaseCommand");
});

test("a deploy of unchanged code is remembered after its rollback, but a `set` is not", async () => {
  await deployVersion("same", "1", "-- x");
  await deployVersion("same", "1", "--keep data");
  expect((await worker("rollback same")).err).toContain("keeps the code");
  await worker("set same A=1");
  await worker("rollback same");
  await deployVersion("same", "2");
  const { keep, environment } = await specOf("same");
  expect([keep, environment]).toEqual([["data"], {}]);
});

test("a deploy warns if the settings that were rolled back have been pruned", async () => {
  await deployVersion("pruned", "1", "-- x");
  await deployVersion("pruned", "2", "--keep data");
  await worker("rollback pruned");
  await worker("prune pruned");
  expect(await deployVersion("pruned", "3")).toContain("repeat its flags");
  expect(await deployVersion("pruned", "4")).not.toContain("repeat its flags");
});

test("a worker file names a directory relative to itself", async () => {
  const file = "{ name: filed, run: { shell: x }, artifact: { path: code, exclude: [b] } }";
  writeTree(root, { "files/code/a": "", "files/code/b": "", "files/web.yaml": file });
  const { out } = await worker("apply ~/files/web.yaml --dry-run");
  expect(out).toContain("filed: would be created");
  expect((await worker("apply ~/files/web.yaml")).out).toBe("filed: created\n");
  expect((await worker("deploy filed ~/files/code --exclude b --no-wait")).out).toContain(
    "unchanged",
  );
});

function git(directory: string, line: string): string {
  const settings = ["user.name=a", "user.email=a@example.com", "commit.gpgsign=false"];
  const words = [...settings.flatMap((setting) => ["-c", setting]), ...line.split(" ")];
  return execFileSync("git", words, { cwd: join(root, directory), encoding: "utf8" }).trim();
}

test("warns about secret files until they are excluded, and a rollback keeps the exclusions", async () => {
  const names = [".env", ".env.example", "ca.pem", "tls.key", "node_modules/a/.env"];
  writeTree(join(root, "leaky"), {
    ...Object.fromEntries(names.map((name) => [name, ""])),
    ".gitignore": "*.key",
  });
  git("leaky", "init -q");
  const deploy = async (rest = "") => (await worker(`deploy leaky ~/leaky --no-wait${rest}`)).err;
  expect(await deploy(" -- x")).toContain('look secret: ".env", "tls.key". ');
  await deploy(" --exclude .env");
  await deploy(" --exclude *.key");
  await worker("rollback leaky");
  expect(await deploy()).not.toContain("look secret");
});

test("the history follows the Git commit, and pruning shortens it", async () => {
  const deploy = () => worker("deploy repo ~/repo --no-wait -- x");
  const commits = async () => {
    const { generations } = JSON.parse((await worker("history repo -w json")).out);
    return generations.map(({ commit }: { commit: unknown }) => commit);
  };
  const commit = () => {
    git("repo", "add .");
    git("repo", "commit -qm change");
    return { id: git("repo", "rev-parse HEAD"), isModified: false };
  };
  writeTree(root, { "repo/a": "1" });
  git("repo", "init -q");
  const first = commit();
  await deploy();
  writeTree(root, { "repo/a": "2" });
  await deploy();
  expect((await worker("history repo")).out).toContain(`${first.id.slice(0, 12)} (modified)`);
  const second = commit();
  expect((await deploy()).out).toContain("unchanged");
  await worker("rollback repo");
  await worker("set repo A=1");
  expect(await commits()).toEqual([first, first, second, first]);
  expect((await worker("prune repo")).out).toContain("portal compact --physical");
  expect(await commits()).toEqual([first, first, first]);
});

test("stores a whole archive while an agent cannot read shared chunks", async () => {
  const client = new Client({ endpoints: portal.endpoints });
  try {
    await client.put(keys.agent("old"), JSON.stringify({ features: ["artifact"] }));
    writeTree(root, { "whole/a": "whole" });
    expect((await worker("deploy whole ~/whole --no-wait -- x")).err).toContain("The agent old");
    const record = await client.get(keys.artifact((await specOf("whole")).artifact.sha256));
    expect(JSON.parse(Buffer.from(record?.value ?? []).toString())).toEqual({
      bytes: expect.any(Number),
      isComplete: true,
    });
  } finally {
    await client.delete(keys.agent("old"));
    await client.close();
  }
});

test("refuses bad input without creating the worker", async () => {
  writeTree(root, {
    "outside.tar": tarOf([{ path: "../a" }]),
    "huge.tar": "",
    "good/a": "",
    "linked/a": "",
  });
  truncateSync(join(root, "huge.tar"), 65 * 2 ** 20);
  symlinkSync("../good", join(root, "linked/lib"));
  for (const [line, message] of [
    ["~/missing -- x", "there is no such directory or file"],
    ["~/outside.tar -- x", '"../a" leads outside its directory'],
    ["~/huge.tar -- x", "larger than 64 MiB when packed"],
    ["~/linked -- x", 'the link "lib" points to "../good"'],
    ["~/good", 'needs a command after "--"'],
    ["~/good node a.js", 'after "--": portal worker deploy'],
    ["~/good --cwd ../a -- x", "must be a relative path inside the artifact"],
    ["~/good --sha256 00 -- x", "differs from --sha256"],
    ["http://127.0.0.1/a.tar -- x", "a URL needs --sha256"],
    [`http://a:b@127.0.0.1/a.tar --sha256 ${"0".repeat(64)} -- x`, "without a user name"],
  ]) {
    const { exitCode, err } = await worker(`deploy bad ${line}`);
    expect(err).toContain(message);
    expect(exitCode).not.toBe(0);
  }
  expect((await worker("show bad")).err).toContain("There is no worker");
});

test("the default directory keeps the link through which the shell entered it", async () => {
  const current = join(root, "current");
  symlinkSync(process.cwd(), current);
  await worker("create linked -- x", { PWD: current });
  await worker("create stale -- x", { PWD: root });
  expect((await specOf("linked")).directory).toBe(current);
  expect((await specOf("stale")).directory).toBe(process.cwd());
});
