// Packs the npm package, unpacks it into an empty project and uses it from JavaScript and
// TypeScript. The project sees only the packages that package.json lists as dependencies.

import { execFile, spawn } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { codeBlocks } from "./support/code-blocks.ts";
import { relativeLinks } from "./support/markdown-links.ts";
import { startPortal } from "./support/servers.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const project = realpathSync(mkdtempSync(join(tmpdir(), "portal-package-")));
const installed = join(project, "node_modules/portal-kv");
/** The package's entry points, such as "portal-kv" and "portal-kv/worker". */
const entries = Object.entries<{ types?: string; default?: string }>(manifest.exports)
  .filter(([, { default: file }]) => file !== undefined && existsSync(join(root, file)))
  .map(([name]) => name.replace(".", "portal-kv"));
/** The paths of the package's own files. */
let files: string[];

beforeAll(async () => {
  // The scripts are skipped, because other tests are reading the build and package.json.
  await run("npm", "pack", root, "--ignore-scripts", "--offline", "--loglevel=warn");
  const archive = `${manifest.name}-${manifest.version}.tgz`;
  mkdirSync(installed, { recursive: true });
  await run("tar", "-xzf", archive, "--strip-components=1", "-C", installed);
  files = filesIn(installed);
  for (const name of Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies }))
    link(name, installed);
  link("@types/node", project);
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module" }));
});
afterAll(() => rm(project, { recursive: true, force: true }));

function link(name: string, user: string): void {
  const place = join(user, "node_modules", name);
  mkdirSync(dirname(place), { recursive: true });
  symlinkSync(realpathSync(join(root, "node_modules", name)), place);
}

/**
 * Runs a command in the project and resolves to its output. If it fails, the error includes the
 * output.
 */
async function run(command: string, ...args: string[]): Promise<string> {
  try {
    const { stdout, stderr } = await promisify(execFile)(command, args, { cwd: project });
    return stdout + stderr;
  } catch (error) {
    const { stdout = "", stderr = "", message } = error as Error & Record<string, string>;
    throw new Error(`${message}\n${stdout}${stderr}`);
  }
}

function write(name: string, text: string): string {
  writeFileSync(join(project, name), text);
  return name;
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)));
}

test("the package has no development files, and contains every file that it imports", () => {
  const folders = new Set(files.map((path) => path.split("/")[0]));
  const readme = ["README.md", "README.zh-CN.md"];
  expect([...folders].sort()).toEqual([
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "LICENSE",
    ...readme,
    "SECURITY.md",
    "STYLE.md",
    "bin",
    "deploy",
    "dist",
    "docs",
    "examples",
    "package.json",
    "portal.schema.json",
    "proto",
  ]);
  const useless = /\.map$|\.test\.|\btesting\b(?!\.md)|\/\.|\/(test|fake)-/;
  expect(files.filter((path) => useless.test(path))).toEqual([]);

  const missing: string[] = [];
  for (const path of files.filter((file) => /\.c?js$|\.d\.c?ts$/.test(file))) {
    const text = readFileSync(join(installed, path), "utf8");
    expect(text, path).not.toContain("sourceMappingURL");
    for (const [, target = ""] of text.matchAll(
      /(?:from|import\(?|\brequire\() ?"(\.{1,2}\/[^"]+)"/g,
    )) {
      const file = path.endsWith("js") ? target : target.replace(/(\.d)?\.[jt]s$/, ".d.ts");
      if (!existsSync(join(installed, dirname(path), file))) missing.push(`${path}: ${target}`);
    }
  }
  expect(missing).toEqual([]);
});

test("the package has every file that its pages link to, except the source that contributors need", () => {
  const isForContributors = /^(docs\/internals\/|ARCHITECTURE|CONTRIBUTING|STYLE)/;
  const links = files
    .filter((path) => path.endsWith(".md"))
    .flatMap((from) =>
      relativeLinks(readFileSync(join(installed, from), "utf8"))
        .map((link) => ({ from, to: join(dirname(from), link.replace(/#.*/, "")) }))
        .filter(({ to }) => to.startsWith("docs/") || !isForContributors.test(from)),
    );
  expect(links).toContainEqual({ from: "README.md", to: "docs/README.md" });
  expect(links.filter(({ to }) => !existsSync(join(installed, to)))).toEqual([]);
});

test("the CycloneDX list names every bundled and installed package once, and no development tool", () => {
  const read = (path: string) => readFileSync(join(installed, path), "utf8");
  const { metadata, components } = JSON.parse(read("dist/sbom.cdx.json"));
  const listed: { name: string; purl: string }[] = components;
  const [names, purls] = [listed.map(({ name }) => name), listed.map(({ purl }) => purl)];
  expect(metadata.component.purl).toBe(`pkg:npm/portal-kv@${manifest.version}`);
  expect(new Set(purls).size).toBe(purls.length);
  const direct = { ...manifest.dependencies, ...manifest.optionalDependencies };
  for (const [name, version] of Object.entries(direct))
    expect(purls).toContain(`pkg:npm/${name.replace("@", "%40")}@${version}`);

  for (const [, name = "", version] of read("dist/THIRD-PARTY-LICENSES").matchAll(
    /^==== (\S+) (\S+)/gm,
  ))
    expect(purls).toContain(`pkg:npm/${name.replace("@", "%40")}@${version}`);
  // These stand for the command, the dashboard and the indirect dependencies.
  expect(names).toEqual(expect.arrayContaining(["fastify", "preact", "find-my-way", "dns-packet"]));
  expect(names).not.toContain("vitest");
});

test("under Node's permission model, a member serves from memory and explains a refusal to sync", async () => {
  const program = write(
    "permission.mjs",
    `import { Client, Portal } from "portal-kv";
    const portal = await Portal.start({ memory: true });
    const client = new Client({ endpoints: portal.endpoints });
    await client.put("greeting", "hello");
    console.log((await client.get("greeting")).text);
    await client.close();
    await portal.close();
    await Portal.start({ dataDir: "restricted" }).then(
      (started) => started.close().then(() => console.log("opened")),
      (error) => console.log(error.code, error.message),
    );`,
  );
  const has = (flag: string) => process.allowedNodeEnvironmentFlags.has(flag);
  const flags = [
    has("--permission") ? "--permission" : "--experimental-permission",
    ...["--allow-net"].filter(has),
    ...["--allow-fs-read=*", "--allow-fs-write=*", "--no-warnings"],
  ];
  // Node 20.19 still allows a sync there.
  const sync = `try { fs.fsyncSync(fs.openSync("permission.mjs", "r+")) } catch (error) { error.code }`;
  const refusal = await run(process.execPath, ...flags, "--print", sync);
  expect(await run(process.execPath, ...flags, program)).toMatch(
    refusal.includes("ERR_ACCESS_DENIED")
      ? /^hello\nERR_ACCESS_DENIED Cannot open restricted: .*permission model.*memory: true/
      : /^hello\nopened\n$/,
  );
});

test("the README's programs embed the store and watch a typed value from a second process", async () => {
  const server = await startPortal();
  onTestFinished(() => server.stop());
  // Only this directory gets zod, so that the other tests notice a dependency that is not declared.
  link("zod", join(project, "hello"));
  for (const { text } of codeBlocks(readFileSync(join(installed, "README.md"), "utf8"))) {
    const name = /^\/\/ (\w+\.mjs)/.exec(text)?.[1];
    if (name) write(`hello/${name}`, text.replace("127.0.0.1:2379", server.endpoint));
  }
  expect(await run(process.execPath, "hello/embedded.mjs")).toBe("hello\n");
  const watcher = spawn(process.execPath, ["hello/flags.mjs", "watch"], { cwd: project });
  onTestFinished(() => void watcher.kill());
  const putAndRead = async () =>
    (await run(process.execPath, "hello/flags.mjs")) + (watcher.stdout.read() ?? "");
  await expect.poll(putAndRead).toMatch(/^checkout \{ on: true \}\n/);
});

test("JavaScript can load the package with import and with require", async () => {
  const program = `
    import { Client, NativeClient, Portal } from "portal-kv";
    const portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
    await portal.client.put("greeting", "hello");
    const client = new Client({ endpoints: portal.endpoints });
    const native = await NativeClient.connect({ address: portal.nativeEndpoints[0] });
    console.log((await client.get("greeting")).text, String((await native.get("greeting")).value));
    await Promise.all([client.close(), native.close()]);
    await portal.close();
  `;
  expect(await run(process.execPath, write("use.mjs", program))).toBe("hello hello\n");

  const names = JSON.stringify(entries);
  const all = `for (const name of ${names}) console.log(name, Object.keys(require(name)).length > 0);`;
  const lines = (await run(process.execPath, write("use.cjs", all))).trim().split("\n");
  expect(lines).toEqual(entries.map((name) => `${name} ${!name.endsWith("/register")}`));
});

test("the portal command runs", async () => {
  const output = await run(process.execPath, join(installed, "bin/portal"), "version");
  expect(output).toContain(manifest.version);
});

test("TypeScript resolves the types of every entry point without errors", async () => {
  const imports = entries.map((name, at) => `export * as entry${at} from "${name}";`);
  const program = `
    import { Client, compare, op, Portal, prefix, type KeyValue } from "portal-kv";
    const portal: Portal = await Portal.start({ memory: true });
    const client = new Client({ endpoints: portal.endpoints });
    const found: KeyValue | undefined = await client.get("greeting");
    const text: string | undefined = found?.text;
    const result = await client.txn().when(compare.missing("a")).do(op.put("a", "1")).commit();
    const isDone: boolean = result.succeeded;
    for await (const { kv } of client.watch(prefix("a"))) console.log(kv.keyText, text, isDone);
    // @ts-expect-error: the arguments are typed, not any
    await client.put(1, 2);
  `;
  write("use.ts", `${imports.join("\n")}\n${program}`);
  const compilerOptions = {
    strict: true,
    module: "nodenext",
    target: "es2023",
    types: ["node"],
    noEmit: true,
    skipLibCheck: false,
  };
  write("tsconfig.json", JSON.stringify({ compilerOptions, files: ["use.ts"] }));
  const compiler = join(root, "node_modules/typescript/bin/tsc");
  const output = await run(process.execPath, compiler, "--pretty", "false").catch(String);
  // Ignore errors in the declarations of other packages.
  const errors = output.split("\n").filter((line) => /error TS/.test(line));
  const isOurs = (line: string) => /^(use\.ts|node_modules\/portal-kv\/dist)/.test(line);
  expect(errors.filter(isOurs)).toEqual([]);
  expect(errors.length > 0 || output === "").toBe(true);
});

test("importing the client loads no server code, no other package and no TLS", async () => {
  const program = `
    require("./node_modules/portal-kv/dist/src/index.cjs");
    const unwanted = /start-server|node_modules.(?!portal-kv)|NativeModule (tls|crypto|http|zlib)$/;
    console.log([...Object.keys(require.cache), ...process.moduleLoadList].filter((name) => unwanted.test(name)));
  `;
  expect(await run(process.execPath, write("light.cjs", program))).toBe("[]\n");
});

test("entry points share their classes, whether imported or required", async () => {
  const program = `
    const { StatusError } = require("portal-kv");
    import("portal-kv/grpc").then((grpc) => console.log(grpc.StatusError === StatusError));
  `;
  expect(await run(process.execPath, write("same.cjs", program))).toBe("true\n");
});
