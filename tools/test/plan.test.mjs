// These tests plan runs on this repository, with simulated changes.
import { posix } from "node:path";
import { expect, test } from "vitest";
import { root } from "../support.mjs";
import { kindOf } from "./kinds.mjs";
import { longTests } from "./longest-first.mjs";
import { makePlan, slowTests, smokeTests } from "./plan.mjs";
import { needsBuild } from "./reach.mjs";
import { Repository } from "./repository.mjs";

const repository = new Repository(root);

function plan(words, changed) {
  repository.changedFiles = () => changed;
  return makePlan(words, repository);
}

const all = plan(["--all"]);
const quick = plan([], []);

function addedFor(path, words = ["--affected"]) {
  const { files } = plan(words, []);
  return plan(words, [path]).files.filter((file) => !files.includes(file));
}

test("npm test and --rest together cover all tests and checks, regardless of changes", () => {
  const rest = plan(["--rest"], ["src/main.ts"]);
  expect(new Set([...quick.files, ...rest.files])).toEqual(new Set(all.files));
  expect([...quick.checks, ...rest.checks]).toEqual(all.checks);
  expect([quick.length, rest.length]).toEqual(["short", "full"]);
  const twice = rest.files.filter((file) => quick.files.includes(file));
  expect(twice).toContain("sim/cluster.test.ts");
  expect(plan(["--long"]).files).toEqual(expect.arrayContaining(twice));
});

test("a pure test is omitted only if it is slow or in a library, and nothing near it changed", () => {
  const pure = expect.arrayContaining(all.files.filter((file) => kindOf(file) === "pure"));
  const libraries = ["micro", "groupcache", "rpc/grpc-js"].map((name) => `src/${name}/index.ts`);
  const besideSlow = slowTests.map((file) => file.replace(/[^/]+$/, "other.ts"));
  expect(plan([], [...libraries, ...besideSlow]).files).toEqual(pure);
  expect(plan(["--affected"], undefined).files).toEqual(pure);
  expect(quick.files).not.toContain("src/groupcache/local-group.test.ts");
  expect(plan([], undefined).files).toEqual(quick.files);
});

test("every test that the runner lists by name exists", () => {
  const isGone = (start) => !all.files.some((file) => file.startsWith(start));
  expect([...smokeTests, ...slowTests, ...longTests].filter(isGone)).toEqual([]);
});

test("only test files import the length, so that --rest finds all of its users", () => {
  const users = repository.files.filter(
    (file) => /\.(?:ts|mjs)$/.test(file) && /support\/length\.ts/.test(repository.read(file)),
  );
  expect(users).toEqual(plan(["--long"]).files);
});

test.each([
  ["src/store/wal/wal.ts", "test/cluster/damage.process.test.ts"],
  ["src/scheduler/agent/guard-process.ts", "test/cluster/agent.process.test.ts"],
  ["src/groupcache/local-group.ts", "test/store-examples.process.test.ts"],
  ["src/dashboard/page/gone.css", "test/dashboard/page.process.test.ts"],
  ["docs/operate/security.md", "test/operate.process.test.ts"],
  ["examples/service.mjs", "test/micro/killed-instance.process.test.ts"],
  ["bin/etcd", "src/cli/server/etcd-launcher.process.test.ts"],
  ["test/released/1/surface.txt", "test/released/surface.process.test.mjs"],
  ["package-lock.json", "src/io/process/processes.process.test.ts"],
])("a change to %s selects %s", (path, file) => {
  expect(addedFor(path)).toContain(file);
});

test("a change does not select tests that it cannot affect", () => {
  const file = "test/cluster/damage.process.test.ts";
  expect(addedFor(file)).toEqual([file]);
  expect(addedFor("STYLE.md")).toEqual([]);
  expect(addedFor("src/groupcache/local-group.ts")).not.toContain(file);
});

test("without --affected, a change adds the file's namesakes and its directory's pure tests", () => {
  const slowIn = (directory) => slowTests.filter((file) => posix.dirname(file) === directory);
  expect(new Set(addedFor("src/io/process/processes.ts", []))).toEqual(
    new Set(["src/io/process/processes.process.test.ts", ...slowIn("src/io/process")]),
  );
  expect(slowIn("src/store/wal")).not.toEqual([]);
  expect(addedFor("src/store/wal/wal.ts", []).sort()).toEqual(slowIn("src/store/wal").sort());
});

test("a source file selects its namesakes, or else the nearest tests that reach it", () => {
  expect(plan(["src/store/wal/wal.ts"])).toMatchObject({
    files: ["src/store/wal/wal.test.ts"],
    length: "short",
  });
  expect(plan(["sim/scheduler/scheduler-world.ts"]).files).toEqual([
    "sim/scheduler/scheduler.test.ts",
  ]);
});

test.each([
  ["src/store/wal/wal.test.ts", "src/store/wal/wal.ts", false],
  ["src/store/wal/wal.test.ts", "proto", true],
  ["test/cluster/kill.process.test.ts", "src/store/wal/wal.ts", true],
  ["src/io/net/threads/threaded-network.test.ts", "src/io/net/threads/io-thread.ts", true],
  ["src/io/net/threads/threaded-network.test.ts", "src/store/wal/wal.ts", false],
])("whether %s needs a build after a change to %s: %s", (file, changed, isNeeded) => {
  expect(needsBuild([file], [changed], repository)).toBe(isNeeded);
});

test("paths select tests of any kind, and unknown options go to Vitest", () => {
  expect(plan(["-t", "kills", "./test/cluster/kill", "--length=long"])).toMatchObject({
    files: ["test/cluster/kill.process.test.ts"],
    vitestOptions: ["-t", "kills"],
    length: "long",
    checks: [],
  });
});

test("rejects invalid paths, lengths and commits", () => {
  expect(() => plan(["src/store/wal", "src/wall"])).toThrow('no test file has "src/wall"');
  expect(() => plan(["--length=brief"])).toThrow("short, full, long");
  expect(() => plan(["--since=nowhere"])).toThrow('commit "nowhere"');
});
