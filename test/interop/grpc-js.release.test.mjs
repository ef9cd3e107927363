// Runs programs and libraries written for @grpc/grpc-js, unchanged, on that library and on the
// compatibility layer portal-kv/grpc-js. On both, a program must print the lines in its `// -> ...`
// comments and then exit without being killed.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, test } from "vitest";
import { packageCommand, root } from "../../tools/support.mjs";
import { installedFromLock } from "../platforms/downloads.mjs";

const sources = join(root, "test/interop/grpc-js-programs");
const mapped = ["--require", "portal-kv/grpc-js/register"];
/** The programs run in `project`, and find Portal in the node_modules directory of `outer`. */
let outer;
let project;

beforeAll(() => {
  outer = mkdtempSync(join(tmpdir(), "portal-grpc-js-"));
  project = join(outer, "project");
  createProject();
});
afterAll(() => rmSync(outer, { recursive: true, force: true }));

describe.each([
  "proto-loader.mjs",
  "grpc-tools.mjs",
  "nest.mjs",
  "nice-grpc.mjs",
  "opentelemetry.cjs",
  "google-pubsub.mjs",
])("%s", (name) => {
  test("runs on grpc-js", () => check(name, [], "grpc-js"));
  test("runs on portal-kv/grpc-js", () => check(name, mapped, "the layer"));
});

test("ts-proto code runs on both libraries", async () => {
  await compile("@grpc/grpc-js");
  await check("ts-proto.mjs", [], "grpc-js");
  await check("ts-proto.mjs", mapped, "the layer");
});

test("ts-proto code compiles and runs with portal-kv/grpc-js as its import", async () => {
  await compile("portal-kv/grpc-js");
  await check("ts-proto.mjs", [], "the layer");
});

test("libraries that are typed for grpc-js accept the objects of portal-kv/grpc-js", async () => {
  await typeScript("changed-import.mts");
  const output = await run(process.execPath, "changed-import.mjs");
  assert.deepEqual(output.trimEnd().split("\n"), expectedLinesOf("changed-import.mts"));
});

function createProject() {
  cpSync(sources, project, { recursive: true });
  writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  symlinkSync(installedFromLock(sources), join(project, "node_modules"));
  mkdirSync(join(outer, "node_modules"));
  symlinkSync(root, join(outer, "node_modules/portal-kv"));
  symlinkSync(join(root, "node_modules/@bufbuild"), join(outer, "node_modules/@bufbuild"));
}

async function compile(library) {
  const opt = ["outputServices=grpc-js", "esModuleInterop=true"];
  const template = {
    version: "v2",
    plugins: [{ local: packageCommand("protoc-gen-ts_proto"), out: project, opt }],
  };
  await run(
    packageCommand("buf"),
    "generate",
    join(sources, "counter.proto"),
    "--template",
    JSON.stringify(template),
  );
  for (const file of ["counter.ts", "ts-proto.mts"].map((name) => join(project, name))) {
    writeFileSync(file, readFileSync(file, "utf8").replaceAll("@grpc/grpc-js", library));
  }
  await typeScript("ts-proto.mts");
}

function typeScript(file) {
  return run(
    packageCommand("tsc"),
    ..."--strict --skipLibCheck --module nodenext --types node".split(" "),
    file,
  );
}

function expectedLinesOf(name) {
  return [...readFileSync(join(project, name), "utf8").matchAll(/\/\/ -> (.*)$/gm)].map(
    (match) => match[1],
  );
}

async function check(name, flags, library) {
  assert.deepEqual((await node(...flags, name)).trimEnd().split("\n"), [
    ...expectedLinesOf(name),
    `by ${library}`,
  ]);
}

function node(...args) {
  return run(process.execPath, "--require", "./report-library.cjs", ...args);
}

async function run(command, ...args) {
  // This omits the machine's cloud, collector and proxy settings, so the programs contact only their
  // own servers.
  const env = { PATH: process.env.PATH, HOME: outer, METADATA_SERVER_DETECTION: "none" };
  try {
    return (await promisify(execFile)(command, args, { cwd: project, env, timeout: 100_000 }))
      .stdout;
  } catch (error) {
    throw new Error(`${error.message}\n${error.stdout}`);
  }
}
