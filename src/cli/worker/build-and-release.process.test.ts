// Tests build and release commands through the command line, with a real agent and processes.

import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { Client } from "../../client/client.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { Portal } from "../../portal.ts";
import type { Agent } from "../../scheduler/agent/agent.ts";
import { openAgent } from "../../scheduler/agent/open-agent.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

ignoreStalls();

let portal: Portal;
let client: Client;
let agent: Agent;
let root: string;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = new Client({ endpoints: portal.endpoints });
  root = mkdtempSync(join(tmpdir(), "portal-build-"));
  writeTree(root, { "app/version": "1" });
  await startAgent();
});

afterAll(async () => {
  await agent.end("stop-workers");
  await client.close();
  await portal.close();
  await removeFolder(root);
});

test("a log keeps its colours on a terminal, but cannot control it", async () => {
  const build = String.raw`printf '\033[31mred\033[0m \033]52;c;eA==\007\n'`;
  await deploy("colours", "--build", build);
  const terminal = testIo({ isTTY: true });
  const words = ["worker", "logs", "colours/build"];
  await runCommandLine([...words, `--endpoints=${portal.endpoints}`], terminal.io);
  expect(terminal.out()).toBe("\x1b[31mred\x1b[0m \\x1b]52;c;eA==\\x07\n");
  expect((await worker("logs", "colours/build")).out).toContain("\x1b]52");
});

test("instances, the release command and exec share one build and the kept data", async () => {
  const build = "echo build >>$ROOT/steps; echo compiled | tee built";
  const release = "echo release >>$ROOT/steps; cp built db/schema";
  const flags = ["-n", "2", "--keep", "db", "--build", build, "--release", release];
  expect(await deploy("web", ...flags)).toMatchObject({ exitCode: 0 });
  expect((await worker("exec", "web", "--remote", "--", "cat", "db/schema")).out).toBe(
    "compiled\n",
  );
  expect(read("steps")).toBe("build\nrelease\n");
  expect((await worker("logs", "web/build")).out).toBe("compiled\n");
  await worker("stop", "web", "--wait");
  expect((await worker("logs", "web")).out).toContain("serving");
});

test("portal deploy prints the output of its own commands, however short they are", async () => {
  const settings = `app: echoes
build: echo built $(cat version)
release: echo migrated $(cat version)
processes: { main: { run: sleep 1000, update: { healthyMs: 1500 } } }`;
  for (const version of ["1", "2"]) {
    writeTree(root, { "echoes/version": version, "echoes/portal.yaml": settings });
    const { io, out } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() } });
    expect(await runCommandLine(["deploy", "--file", join(root, "echoes/portal.yaml")], io)).toBe(
      0,
    );
    const lines = out()
      .match(/\w+ \| .*/g)
      ?.sort();
    expect(lines).toEqual([`build | built ${version}`, `release | migrated ${version}`]);
  }
});

test("a deploy warns of another version of Node, and names it if the build fails", async () => {
  const deployWith = async (build: string) => {
    writeTree(join(root, "engines"), {
      "package.json": '{ "engines": { "node": ">=99" } }',
      "portal.yaml": `app: engines
build: ${build}
processes: { main: { run: sleep 1000, update: { healthyMs: 1500 } } }`,
    });
    const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() } });
    const file = join(root, "engines/portal.yaml");
    return { exitCode: await runCommandLine(["deploy", "--file", file], io), out, err };
  };
  const working = await deployWith("echo built");
  expect(working.exitCode).toBe(0);
  expect(working.out()).toMatch(/warning: .*Node >=99, but `node` .* is \d+\..*build \| built/s);
  const failing = await deployWith("seq 100; exit 1");
  expect(failing.exitCode).toBe(1);
  expect(failing.err()).toMatch(/the build command failed.*Node >=99.*install that version/);
});

test.each(["build", "release"])(
  "a %s command that hangs fails the deploy with its redacted output",
  async (step) => {
    await client.put("token", "very-secret");
    const flags = ["--secret", "TOKEN=token", `${step}TimeoutMs=1s`];
    const { exitCode, err } = await deploy(
      step,
      ...flags,
      `--${step}`,
      "echo got $TOKEN; sleep 600",
    );
    expect(exitCode).toBe(1);
    expect(err).toMatch(/time limit.*\| got \S/s);
    expect(err).not.toContain("very-secret");
    await worker("delete", step);
  },
);

test("corrected code gets the settings of the deploys that failed before it", async () => {
  const short = (files: Record<string, string>, ...flags: string[]) => {
    writeTree(join(root, "shop"), files);
    return worker("deploy", "shop", join(root, "shop"), ...flags);
  };
  await short({ migrate: "" }, "update.healthyMs=0", "OLD=1", "--", "sleep", "600");
  writeTree(root, { "shop.env": "PASSWORD=pw" });
  const flags = ["--keep", "db", "--secret-file", join(root, "shop.env"), "--unset", "OLD"];
  const first = await short({ migrate: "false" }, ...flags, "--release", "sh migrate");
  expect(first.err).toMatch(/the rollback reverts .*secrets.PASSWORD/);
  await worker("set", "shop", "LATER=1", "--wait");
  const build = ["--build", "sh build", "--unset", "OLD"];
  expect((await short({ build: "false" }, ...build)).err).toContain("was rolled back: generation");
  const migrate = "echo $PASSWORD $LATER $OLD >db/schema";
  const { exitCode, err } = await short({ migrate, build: "" });
  expect(err).toMatch(/Using the settings .*releaseCommand/);
  expect(exitCode).toBe(0);
  expect((await worker("exec", "shop", "--remote", "--", "cat", "db/schema")).out).toBe("pw 1\n");
});

test("a restored secret is reported until it is set, and that value overrides the failed deploy", async () => {
  const secret = (value: string) => {
    writeTree(root, { "till.env": `KEY=${value}` });
    return ["--secret-file", join(root, "till.env")];
  };
  const short = (migrate: string, ...flags: string[]) => {
    writeTree(root, { "till/migrate": migrate });
    return worker("deploy", "till", join(root, "till"), ...flags);
  };
  const settings = ["--release", "sh migrate", "update.healthyMs=0", "--", "sleep", "600"];
  await short("", ...secret("good"), ...settings);
  const warning = /secrets KEY\. .*worker set till --secret-file/;
  expect((await short("test $KEY = good", ...secret("typo"))).exitCode).toBe(1);
  expect.soft((await worker("list")).err).toMatch(warning);
  expect.soft((await worker("show", "till")).out).toMatch(warning);
  await worker("set", "till", ...secret("good"), "--wait");
  expect((await worker("show", "till")).out).not.toMatch(warning);
  expect((await short("test $KEY = good")).exitCode).toBe(0);

  // No deploy holds the value of a failed `set`, so confirming the secret starts no generation.
  const failing = ["--release", "false", "--wait"];
  for (const confirm of [
    ["set", "till"],
    ["deploy", "till", join(root, "till")],
  ]) {
    await worker("set", "till", ...secret("typo"), ...failing);
    expect((await worker("list")).err).toMatch(warning);
    expect((await worker(...confirm, ...secret("good"))).out).toContain("unchanged");
    expect((await worker("list")).err).not.toMatch(warning);
  }
});

test("an agent restart repeats a build from fresh code, but not a release command", async () => {
  const step = (name: string) =>
    `mkdir ${name} && echo ${name} >>$ROOT/runs && until [ -e $ROOT/${name} ]; do sleep 0.05; done`;
  const deployed = deploy("slow", "--build", step("b"), "--release", step("r"));
  for (const name of ["b", "r"]) {
    await vi.waitFor(() => expect(read("runs")).toContain(name), patience);
    await agent.end("leave-workers");
    await startAgent();
    writeTree(root, { [name]: "" });
  }
  expect(await deployed).toMatchObject({ exitCode: 0 });
  expect(read("runs")).toBe("b\nb\nr\n");
});

test("an agent that restarts during a build adopts the old process, which outlives a failure", async () => {
  const { out } = await deploy("old");
  const build = "echo run >>$ROOT/builds; until [ -e $ROOT/fail ]; do sleep 0.05; done; false";
  const deployed = deploy("old", "--build", build);
  await vi.waitFor(() => expect(read("builds")).toBe("run\n"), patience);
  await agent.end("leave-workers");
  await startAgent();
  await vi.waitFor(() => expect(read("builds")).toBe("run\nrun\n"), patience);
  writeTree(root, { fail: "" });
  expect(await deployed).toMatchObject({ exitCode: 1 });
  const { instances } = JSON.parse((await worker("show", "old", "-w", "json")).out);
  expect(out).toContain(`pid ${instances[0].pid}`);
});

test("a deploy warns when a dependency is left with the old code", async () => {
  await deploy("migrate", "--job", "-n", "0", "--no-wait");
  const flags = ["--depends-on", "migrate", "-n", "0", "--no-wait"];
  expect((await deploy("site", ...flags)).err).not.toContain("old code");
  writeTree(root, { "app/version": "2" });
  expect((await deploy("site", ...flags)).err).toContain("migrate, which still has the old code");
});

test("a change warns of the weak checks that it introduces, and --check keeps its options", async () => {
  const set = (...words: string[]) => worker("set", "checked", ...words);
  const created = await worker("create", "checked", "-n", "0", "--port", "8080", "--", "true");
  expect(created.err).toMatch(/^Warning: [^\n]*even if every request fails[^\n]*\n$/);
  expect((await set("A=1")).err).toBe("");
  expect((await set("--check", "/a", "--check-header", "Host=a")).err).toContain("redirect");
  await set("--check", "/b", "--check-status", "204");
  const { spec } = JSON.parse((await set("--check", "/c", "-w", "json")).out);
  expect(spec.checks.ready.probe).toEqual({ http: "/c", status: 204, headers: { Host: "a" } });
});

async function startAgent(): Promise<void> {
  const limits = { leaseTtlMs: 60_000, reserveCpu: 0, reserveMemoryBytes: 0 };
  const machine = { dataFolder: join(root, "agent"), environment: process.env };
  agent = await openAgent(
    { name: "one", version: "1", labels: {}, endpoints: "", plans: true, ...limits, ...machine },
    { store: new ClientStore(client), log: silentLogger },
  );
  await agent.registered;
}

function deploy(name: string, ...flags: string[]) {
  const settings = [`ROOT=${root}`, "update.healthyMs=0", ...flags];
  const command = ["sh", "-c", "echo serving; exec sleep 600"];
  return worker("deploy", name, join(root, "app"), ...settings, "--", ...command);
}

async function worker(...words: string[]) {
  const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join(",") } });
  const exitCode = await runCommandLine(["worker", ...words], io);
  return { exitCode, out: out(), err: err() };
}

function read(name: string): string {
  return readFileSync(join(root, name), "utf8");
}
