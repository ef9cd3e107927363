// Tests each way of replacing @grpc/grpc-js with portal-kv/grpc-js that
// docs/libraries/grpc-js.md describes.
import { exec } from "node:child_process";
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
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { build } from "esbuild";
import { beforeEach, expect, test } from "vitest";

const root = fileURLToPath(new URL("..", import.meta.url));
let project: string;

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), "portal-grpc-js-"));
  cpSync(join(root, "examples/grpc-js"), project, { recursive: true });
  mkdirSync(join(project, "node_modules"));
  symlinkSync(root, join(project, "node_modules/portal-kv"));
  symlinkSync(join(root, "node_modules/@grpc"), join(project, "node_modules/@grpc"));
  return () => rmSync(project, { recursive: true });
});

async function type(command: string): Promise<string> {
  const { stdout, stderr } = await promisify(exec)(command, {
    cwd: project,
    env: { PATH: process.env.PATH },
  });
  return stdout + stderr;
}

function run(name: string, program: string, flags = ""): Promise<string> {
  writeFileSync(join(project, name), program);
  return type(`node ${flags} ${name}`);
}

test("the page's commands print the documented output", async () => {
  const page = readFileSync(join(root, "docs/libraries/grpc-js.md"), "utf8");
  const steps = [...page.matchAll(/^\$ (.*)\n((?:[^$`].*\n)*)/gm)];
  expect(steps).toHaveLength(4);
  for (const [, command = "", printed] of steps) expect(await type(command)).toBe(printed);
});

test("importing the register entry first redirects @grpc/grpc-js in an ES module", async () => {
  const program = `
    import "portal-kv/grpc-js/register";
    import whole, { Server } from "@grpc/grpc-js";
    import layer from "portal-kv/grpc-js";
    console.log(Server === layer.Server, whole.Client === layer.Client);`;
  expect(await run("first.mjs", program)).toBe("true true\n");
});

test("requiring the register entry first works without require(esm), and requiring it late warns", async () => {
  const lines = ['require("portal-kv/grpc-js/register");', 'require("./main.cjs");'];
  expect(await run("first.cjs", lines.join(""), "--no-experimental-require-module")).toContain(
    "from grpc-node-js/portal",
  );
  expect(await run("late.cjs", lines.toReversed().join(""))).toContain("was loaded before");
});

test("a bundle that uses the grpc-js layer and protobuf's standard imports runs without node_modules", async () => {
  const sources = { "a.proto": 'import "google/protobuf/descriptor.proto";' };
  const contents = `require("portal-kv/grpc").loadProto("a.proto", ${JSON.stringify({ sources })}).then(() => require("./main.cjs"));`;
  await build({
    stdin: { contents, resolveDir: project },
    absWorkingDir: project,
    outfile: "all.cjs",
    bundle: true,
    platform: "node",
    logLevel: "error",
    alias: { "@grpc/grpc-js": "portal-kv/grpc-js" },
  });
  rmSync(join(project, "node_modules"), { recursive: true });
  expect(await type("node all.cjs")).toMatch(/from grpc-node-js\/portal.*rice: 1\n$/s);
});

test("an error from a caller's listener is an uncaught exception and does not break the connection", async () => {
  const program = `
    const { Stock } = require("./server.cjs");
    const make = Stock.prototype.list;
    Stock.prototype.list = function (...args) {
      return make.apply(this, args).on("metadata", () => { throw new Error("mine"); });
    };
    process.on("uncaughtException", ({ message }) => console.log(message));
    require("./main.cjs");`;
  expect(await run("throws.cjs", program, "--import portal-kv/grpc-js/register")).toContain(
    "mine\ntea: 3\nrice: 1\n",
  );
});
