// Bundles the code that runs in production. Resolving, reading and linking 500 modules takes three
// times as long as running them.
//
// It uses Rolldown, which splits CommonJS into lazily loaded chunks and leaves classes and
// constants as written. esbuild does neither. Nothing is minified, so stack traces stay readable.

import { readFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { join } from "node:path";
import { build } from "rolldown";
import { esmExternalRequirePlugin } from "rolldown/plugins";
import { root } from "../support.mjs";
import { bindImports } from "./bind-imports.mjs";
import { groupedBy } from "./chunk-groups.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));

/** The package's entry points, such as "src/index" and "src/micro/index". */
export const entries = Object.values(manifest.exports).flatMap(
  (target) => /^\.\/dist\/(.*)\.js$/.exec(target.default)?.[1] ?? [],
);

export const compactionThread = "src/store/storage/lsm/compaction/compaction-thread";
/**
 * Thread entry points. They are bundled with the library, so that a thread and the module that it
 * runs share one `worker` object.
 */
export const threads = [
  "src/io/bcrypt/bcrypt-thread",
  "src/io/net/threads/io-thread",
  "src/scheduler/worker/thread-entry",
  compactionThread,
];
export const agentPrograms = [
  "src/scheduler/agent/forwarder-process",
  "src/scheduler/agent/guard-process",
  "src/scheduler/agent/wrapper-process",
  "src/scheduler/worker/run-cluster",
  "src/scheduler/worker/run-threads",
];

/** A file of each package that only the bundles of threads contain, for the list of licences. */
export const threadPackages = [join(root, "node_modules/bcryptjs/index.js")];

export const nativePackages = ["@node-rs/bcrypt", "@node-rs/crc32"];

/**
 * A version check that replaces the obscure error an old Node would throw. It uses `globalThis`
 * because a chunk may declare its own `process`.
 */
const nodeCheck = `{
	const [major, minor] = (globalThis.process?.versions?.node ?? "99").split(".");
	if (major < 20 || (major === "20" && minor < 19)) throw new Error("Portal needs Node 20.19 or newer; this is " + globalThis.process.versions.node);
}`;

/** Redirects the library's use of timers to the real ones, which a test cannot replace. */
const realTimers = Object.fromEntries(
  [
    ...["setTimeout", "clearTimeout", "setInterval", "clearInterval", "setImmediate"],
    ...["queueMicrotask", "performance", "process.hrtime", "process.nextTick"],
  ].map((name) => [name, [join(root, "src/io/time/real-timers.ts"), name.split(".").at(-1)]]),
);

/** Resolves to the options that both formats of the library share. */
export async function libraryOptions() {
  const memberThreads = threads.filter((name) => !name.startsWith("src/scheduler/"));
  const sources = {};
  for (const name of memberThreads) sources[name.slice("src/".length)] = await bundleThread(name);
  const secretSource = asTemplate(sources["io/bcrypt/bcrypt-thread"]);
  const withSecretThread = {
    name: "with-secret-thread",
    load: {
      filter: { id: /secret-thread-source\.ts$/ },
      handler: () => `export const secretThreadSource = ${secretSource};`,
    },
  };
  const withThreadSources = {
    name: "with-thread-sources",
    load: {
      filter: { id: /thread-sources\.ts$/ },
      handler: () =>
        `export const threadSources = {${Object.entries(sources).map(asProperty).join(",")}};`,
    },
  };
  const withVersion = {
    name: "with-version",
    load: {
      filter: { id: /built-version\.ts$/ },
      handler: () => `export const builtVersion = ${JSON.stringify(manifest.version)};`,
    },
  };
  return {
    external: isInstalledWithUs,
    transform: { target, define, inject: realTimers },
    plugins: [withThreadSources, withSecretThread, withVersion],
  };
}

/**
 * Bundles the entry points as ES modules that replace tsc's output. They share chunks, so each
 * class exists only once.
 */
export function bundleLibrary(options) {
  const starts = {
    client: "src/index.ts",
    worker: "src/scheduler/worker/index.ts",
    guard: "src/scheduler/agent/guard-process.ts",
  };
  // `ws` requires built-in modules. Rolldown's own `require` needs `import.meta.url`, which is
  // undefined once a user has bundled the library as CommonJS.
  const plugins = [...options.plugins, esmExternalRequirePlugin({ external: builtinModules })];
  return bundle(
    { input: inputsOf([...entries, ...threads, ...agentPrograms]), ...options, plugins },
    {
      format: "esm",
      entryFileNames: "[name].js",
      // Every chunk in esm/ may have side effects. See `embeddedMember` in chunk-groups.mjs.
      chunkFileNames: ({ name }) => (name === "portal" ? "portal.js" : "esm/[name].js"),
      banner: importOfRequire,
      codeSplitting: groupedBy(starts),
      // Imports run before the importing module, so every chunk needs the check. A separate chunk
      // for it would add a file to every start.
      intro: nodeCheck,
    },
  );
}

/**
 * Bundles the entry points for loaders that cannot `require` an ES module: Jest, and Node 21 to
 * 22.11.
 */
export function bundleLibraryAsCommonJs(options) {
  return bundle(
    { input: inputsOf(entries), ...options },
    {
      ...commonJs,
      exports: "named",
      entryFileNames: "[name].cjs",
      chunkFileNames: "cjs/[name].cjs",
      intro: (chunk) => (chunk.isEntry ? nodeCheck : ""),
    },
  );
}

/**
 * Bundles the command with all packages that have no native code. It is CommonJS because Node's ES
 * module loader takes 10 ms to start.
 */
export function bundleProgram(options = {}) {
  const starts = { main: "src/main.ts", cli: "src/cli/cli.ts", client: "src/client/client.ts" };
  const names = "program/[name].cjs";
  const plugins = [awsAsModules, options.plugins, bindImports, asciiOnly];
  return bundle(
    { input: { main: "src/main.ts" }, ...options, plugins },
    { ...commonJs, entryFileNames: names, chunkFileNames: names, codeSplitting: groupedBy(starts) },
  );
}

/**
 * Escapes all characters outside ASCII. V8 keeps a chunk's source in memory, and needs two bytes for
 * each of its characters if even one is outside Latin-1.
 */
const asciiOnly = {
  name: "ascii-only",
  generateBundle(_, bundle) {
    const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
    for (const chunk of Object.values(bundle)) {
      // An escape would change the meaning of these.
      if (/(?<!\\)\\[\u0080-\uffff]|String\.raw`[^`]*[\u0080-\uffff]/.test(chunk.code)) continue;
      chunk.code = chunk.code.replace(/[\u0080-\uffff]/g, escaped);
    }
  },
};

/**
 * Resolves the AWS SDK's packages to their ES modules. Node's entry points are CommonJS, from which
 * the hundred S3 operations that backups do not use cannot be dropped.
 */
const awsAsModules = {
  name: "aws-as-modules",
  resolveId: {
    filter: { id: /^@(aws-sdk|smithy)\// },
    async handler(name, importer) {
      const { id } = await this.resolve(name, importer);
      return this.resolve(id.replace("dist-cjs", "dist-es"), importer);
    },
  },
};

function asProperty([name, code]) {
  return `${JSON.stringify(name)}: ${asTemplate(code)}`;
}

/**
 * Quotes source code. A template literal stays valid if a tool replaces an expression such as
 * `process.platform` with a quoted string throughout the file.
 */
function asTemplate(code) {
  return `\`${code.replace(/[\\`]|\$(?=\{)/g, "\\$&")}\``;
}

/** Bundles one source file and its imports into a single chunk. */
export async function bundleAlone(input, output = commonJs, plugins = []) {
  const [chunk] = await bundle({ input, plugins }, { ...output, codeSplitting: false });
  return chunk;
}

/** Bundles a thread into one ES module that can be started from a data: URL. */
export async function bundleThread(name, plugins = []) {
  const chunk = await bundleAlone(`${name}.ts`, { format: "esm" }, plugins);
  // Without a sourceURL, every line of a stack trace would contain the whole data: URL.
  return `${chunk.code}\n//# sourceURL=${name}.js`;
}

/** Returns the import of provide-require.mjs for a chunk that loads other packages. */
function importOfRequire({ fileName, imports, dynamicImports }) {
  if (![...imports, ...dynamicImports].some(isInstalledWithUs)) return "";
  return `import "${"../".repeat(fileName.split("/").length - 1)}${provideRequire}";`;
}

export const provideRequire = "esm/provide-require.js";
const target = "node20.19";
/** Removes the optional addons of `ws`, which the bundlers of users would otherwise look for. */
const define = {
  "process.env.WS_NO_BUFFER_UTIL": "true",
  "process.env.WS_NO_UTF_8_VALIDATE": "true",
};
const commonJs = { format: "cjs", dynamicImportInCjs: false, strict: true };

/**
 * Bundles in memory and resolves to `{ fileName, code, moduleIds }` chunks, with file names
 * relative to dist/.
 */
async function bundle(options, output) {
  const built = await build({
    cwd: root,
    platform: "node",
    transform: { target, define },
    preserveEntrySignatures: "allow-extension",
    onLog: (level, log, handle) => handle(log.code === "UNRESOLVED_IMPORT" ? "error" : level, log),
    ...options,
    write: false,
    output: { comments: false, minifyInternalExports: false, ...output },
  });
  return built.output;
}

/**
 * Reports whether a package stays external because it is installed with Portal.
 *
 * `dependencies` lists the packages that are shared with users' programs or loaded on demand.
 * Packages that only the command, Transfer, the dashboard or --auto-tls need are `devDependencies`
 * and are bundled. Client users therefore do not install fastify's 50 packages. package.json pins
 * fastify's light-my-request to the last version that supports Node 20.
 */
function isInstalledWithUs(name) {
  // Bundle these six small files, which every client needs.
  if (name === "@bufbuild/protobuf/wire") return false;
  // Not every Node version or bundler can import JSON.
  if (name.endsWith(".json")) return false;
  return Object.keys(manifest.dependencies).some((one) => `${name}/`.startsWith(`${one}/`));
}

function inputsOf(names) {
  return Object.fromEntries(names.map((name) => [name, `${name}.ts`]));
}
