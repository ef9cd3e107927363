// Builds the external programs that the interop suites and benchmarks run. The Go modules in go/
// pin their versions. The binaries go to .cache/bin, and are rebuilt only when a module's files
// change. Set PORTAL_INTEROP_BIN to use a directory of prebuilt binaries instead.
//
//     node test/interop/binaries.mjs [ci|release]      builds the missing binaries
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { formatDuration, say } from "../../tools/support.mjs";
import { withLock } from "../support/build-once.mjs";
import { goBuild, goDownload, goOverlaidCopy, goSources } from "./go.mjs";
import { listTestFiles, suitesOf } from "./test-files.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const cacheFolder = join(here, ".cache/bin");
const prebuiltFolder = process.env.PORTAL_INTEROP_BIN || undefined;

/**
 * Maps each module directory under go/ to its binaries and the packages that they are built from.
 */
const modules = {
  etcd: {
    etcd: ".",
    etcdctl: "go.etcd.io/etcd/etcdctl/v3",
    etcdutl: "go.etcd.io/etcd/etcdutl/v3",
    bboltcheck: "./bboltcheck",
    clientdriver: "./clientdriver",
    clientview: "./clientview",
    naming: "./naming",
    otlpcollector: "./otlpcollector",
    walcheck: "./walcheck",
  },
  "go-micro": { "go-micro": "." },
  porcupine: {
    porcupine: ".",
  },
  "etcd-tests": {
    // A name that ends in .test is built from the package's tests.
    "robustness.test": "go.etcd.io/etcd/tests/v3/robustness",
    "common.test": "go.etcd.io/etcd/tests/v3/common",
    "e2e.test": "go.etcd.io/etcd/tests/v3/e2e",
    "etcd-with-endpoint": "./etcd-with-endpoint",
  },
  judges: {
    h2spec: "github.com/summerwind/h2spec/cmd/h2spec",
    "grpc-interop-client": "google.golang.org/grpc/interop/client",
    "grpc-interop-server": "google.golang.org/grpc/interop/server",
    connectconformance: "connectrpc.com/conformance/cmd/connectconformance",
    grpcurl: "github.com/fullstorydev/grpcurl/cmd/grpcurl",
  },
  // These are the versions that kubeadm installs. Only test/deploy uses them.
  "etcd-3.5": { "etcd-3.5": ".", "etcdutl-3.5": "go.etcd.io/etcd/etcdutl/v3" },
  "etcd-3.6": { "etcd-3.6": ".", "etcdutl-3.6": "go.etcd.io/etcd/etcdutl/v3" },
  kubernetes: {
    "kubernetes-cacher.test": "./pkg/storage/cacher",
    "kubernetes-etcd3.test": "./pkg/storage/etcd3",
    "kubernetes-factory.test": "./pkg/storage/storagebackend/factory",
    "kubernetes-registry.test": "./pkg/registry/generic/registry",
  },
};

/** Maps a suite to the module that it needs in addition to etcd. */
const extraModules = {
  common: "etcd-tests",
  conformance: "judges",
  e2e: "etcd-tests",
  "go-micro": "go-micro",
  "grpc-client": "judges",
  "grpc-server": "judges",
  h2spec: "judges",
  kubernetes: "kubernetes",
  porcupine: "porcupine",
  reflection: "judges",
  robustness: "etcd-tests",
};

/** Modules whose binaries are built in a modified copy of a third-party module. */
const overlaidModules = { kubernetes: "k8s.io/apiserver" };

/** Modules that only `npm run bench` needs. */
const benchModules = {
  benchmark: {
    benchmark: "go.etcd.io/etcd/v3/tools/benchmark",
  },
  "grpc-echo": {
    "grpc-echo": ".",
  },
};

const withoutInlining = ["-gcflags=all=-dwarf=false -l", "-gcflags=std=-dwarf=false"];
/**
 * Extra compiler flags by module. The programs in these modules are large and use little CPU
 * time, so inlining costs more build time than it saves. They share only the standard library's
 * build cache with etcd. Do not add a program that a benchmark runs.
 */
const extraBuildFlags = { judges: withoutInlining, kubernetes: withoutInlining };

/**
 * Builds the missing binaries of these suites and returns their directory. Throws if a build fails.
 */
export function ensureBinaries(suites) {
  for (const module of new Set(["etcd", ...suites.flatMap((suite) => extraModules[suite] ?? [])])) {
    for (const name of Object.keys(modules[module])) binary(name);
  }
  return prebuiltFolder ?? cacheFolder;
}

/** Returns the path of a binary, after building its module if necessary. */
export function binary(name) {
  const path = join(prebuiltFolder ?? cacheFolder, name);
  if (prebuiltFolder === undefined) {
    const all = Object.entries({ ...modules, ...benchModules });
    ensureModule(...all.find(([, binaries]) => name in binaries));
  } else if (!existsSync(path)) {
    throw new Error(`the directory in PORTAL_INTEROP_BIN does not contain ${name}`);
  }
  return path;
}

function ensureModule(module, binaries) {
  const stamp = join(cacheFolder, `.${module}.stamp`);
  const inputs = hashOf(goSources(module), binaries);
  const isBuilt = () =>
    Object.keys(binaries).every((name) => existsSync(join(cacheFolder, name))) &&
    existsSync(stamp) &&
    readFileSync(stamp, "utf8") === inputs;
  if (isBuilt()) return;
  // CI builds in the background, and a test run may ask for the same programs meanwhile.
  withLock(`${stamp}.lock`, () => {
    if (isBuilt()) return;
    buildModule(module, binaries);
    writeFileSync(stamp, inputs);
  });
}

function buildModule(module, binaries) {
  mkdirSync(cacheFolder, { recursive: true });
  const foreign = overlaidModules[module];
  const sources = foreign === undefined ? module : goOverlaidCopy(foreign, module);
  timed(`fetched the sources of go/${module}`, () => goDownload(sources));
  for (const [name, target] of Object.entries(binaries)) {
    timed(`built ${name}`, () =>
      goBuild(sources, target, join(cacheFolder, name), extraBuildFlags[module]),
    );
  }
}

function timed(what, work) {
  const started = performance.now();
  work();
  say(`${what} in ${formatDuration(performance.now() - started)}`);
}

function hashOf(folder, binaries) {
  const hash = createHash("sha256").update(JSON.stringify(binaries));
  for (const name of readdirSync(folder, { recursive: true }).sort()) {
    if (/^go\.(mod|sum)$|\.go$/.test(name))
      hash.update(name).update(readFileSync(join(folder, name)));
  }
  return hash.digest("hex");
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const wanted = process.argv[2];
  const files = listTestFiles().filter(({ group }) => wanted === undefined || group === wanted);
  if (files.length === 0) throw new Error(`the group must be ci or release, got ${wanted}`);
  console.log(ensureBinaries(suitesOf(files.map(({ path }) => path))));
}
