// Runs programs and libraries written for @grpc/grpc-js, unchanged, on that library and on the
// compatibility layer portal-kv/grpc-js. On both, a program must print the lines in its `// -> ...`
// comments and then exit without being killed. The packages are installed once, into .cache.
//
//     node test/interop/grpc-js.mjs [NAME_SUBSTRING]
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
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
import { packageCommand, root } from "../../tools/support.mjs";
import { Suite } from "./support/suite.mjs";

const sources = join(root, "test/interop/grpc-js-programs");
const packages = join(root, "test/interop/.cache/grpc-js");
const outer = mkdtempSync(join(tmpdir(), "portal-grpc-js-"));
const project = join(outer, "project");
const mapped = ["--require", "portal-kv/grpc-js/register"];
/**
 * A minimal environment. It omits this machine's cloud, collector and proxy settings, so the
 * programs contact only their own servers.
 */
const env = { PATH: process.env.PATH, HOME: outer, METADATA_SERVER_DETECTION: "none" };
const suite = new Suite("grpc-js");
const test = (name, body) => name.includes(process.argv[2] ?? "") && suite.test(name, body);

process.on("exit", () => rmSync(outer, { recursive: true, force: true }));
await install();
createProject();

for (const name of [
  "proto-loader.mjs",
  "grpc-tools.mjs",
  "nest.mjs",
  "nice-grpc.mjs",
  "opentelemetry.cjs",
  "google-pubsub.mjs",
]) {
  await test(`${name} on grpc-js`, () => check(name, [], "grpc-js"));
  await test(`${name} on portal-kv/grpc-js`, () => check(name, mapped, "the layer"));
}
await test("ts-proto code runs on both libraries", async () => {
  await compile("@grpc/grpc-js");
  await check("ts-proto.mjs", [], "grpc-js");
  await check("ts-proto.mjs", mapped, "the layer");
});
await test("ts-proto code compiles and runs with portal-kv/grpc-js as its import", async () => {
  await compile("portal-kv/grpc-js");
  await check("ts-proto.mjs", [], "the layer");
});
await test("libraries that are typed for grpc-js accept the objects of portal-kv/grpc-js", async () => {
  await typeScript("changed-import.mts");
  const output = await run(process.execPath, "changed-import.mjs");
  assert.deepEqual(output.trimEnd().split("\n"), expectedLinesOf("changed-import.mts"));
});
await test("the etcd3 suite passes on portal-kv/grpc-js", async () => {
  assert.match(
    await node(...mapped, join(root, "test/interop/etcd3.mjs")),
    / 0 failed\nby the layer\n$/,
  );
});
suite.finish();

async function install() {
  const lock = readFileSync(join(sources, "package-lock.json"), "utf8");
  const stamp = join(packages, "installed");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === lock) return;
  for (const name of ["package.json", "package-lock.json"])
    cpSync(join(sources, name), join(packages, name));
  await promisify(execFile)("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], {
    cwd: packages,
  });
  writeFileSync(stamp, lock);
}

function createProject() {
  cpSync(sources, project, { recursive: true });
  writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  symlinkSync(join(packages, "node_modules"), join(project, "node_modules"));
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
  try {
    return (await promisify(execFile)(command, args, { cwd: project, env, timeout: 100_000 }))
      .stdout;
  } catch (error) {
    throw new Error(`${error.message}\n${error.stdout}`);
  }
}
