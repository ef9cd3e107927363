// Builds this directory's TypeScript programs into ../.cache/build. It first generates the codecs
// that only they need: grpc.testing from ../proto, and Connect's conformance messages from its Go
// module. The global setup builds once for all suites, and sets PORTAL_INTEROP_BUILT so that they skip
// the build.

import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ensureBuilt } from "../../../tools/build.mjs";
import { packageCommand, root } from "../../../tools/support.mjs";
import { goModuleFolder } from "../go.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const cache = join(here, "../.cache");

/**
 * Builds the programs if necessary, and returns the path of one's JavaScript file. Throws if any
 * program fails to compile.
 */
export function buildProgram(name) {
  if (!process.env.PORTAL_INTEROP_BUILT) buildPrograms();
  return join(cache, `build/test/interop/programs/${name}.js`);
}

/** Builds all programs, and marks them as built for this process and its children. */
export function buildPrograms() {
  ensureBuilt();
  generate("testing", join(here, "../proto"));
  generate("conformance", join(goModuleFolder("connectrpc.com/conformance", "judges"), "proto"));
  execFileSync(packageCommand("tsc"), ["-p", "tsconfig.interop.json"], {
    cwd: root,
    stdio: "inherit",
  });
  process.env.PORTAL_INTEROP_BUILT = "1";
}

function generate(name, protoFolder) {
  const output = join(cache, "generated", name);
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const require = createRequire(import.meta.url);
  const plugin = join(dirname(require.resolve("ts-proto/package.json")), "protoc-gen-ts_proto");
  const options = [
    "forceLong=bigint",
    "esModuleInterop=true",
    "importSuffix=.ts",
    "enumsAsLiterals=true",
    "oneof=unions-value",
    "snakeToCamel=true",
    "outputServices=generic-definitions",
    "outputJsonMethods=false",
    "outputPartialMethods=true",
    "useExactTypes=false",
  ];
  const template = {
    version: "v2",
    inputs: [{ directory: protoFolder }],
    plugins: [{ local: [process.execPath, plugin], out: output, opt: options, strategy: "all" }],
  };
  const buf = join(root, "node_modules/.bin/buf");
  execFileSync(buf, ["generate", "--template", JSON.stringify(template), "--include-imports"], {
    cwd: root,
    stdio: ["ignore", "inherit", "inherit"],
    env: { ...process.env, BUF_CACHE_DIR: join(cache, "buf") },
  });
}
