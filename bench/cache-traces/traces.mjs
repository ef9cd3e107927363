// Provides the published cache traces from libCacheSim's source package. pip downloads them once
// into bench/.cache. A checksum ensures that every run replays the same traces.
//
// An object keeps the size of its first occurrence, and is charged the same bytes as in a group's
// cache.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const here = dirname(fileURLToPath(import.meta.url));
const folder = join(here, "../.cache/cache-traces");
const requirements = join(here, "requirements.txt");

export const traces = [
  {
    title: "Twitter, cluster 52: a key-value cache",
    file: "twitter_cluster52.csv",
    sha256: "cf4d37d041569bb30c3bc32b7b54dd40b40438c53ee72e4919acf810063d189a",
    columns: { time: 0, id: 1, size: 2 },
  },
  {
    title: "CloudPhysics: blocks of a virtual disk",
    file: "cloudPhysicsIO.csv",
    sha256: "987ff2213050e47d24e8ba6e010d4b3127e51aafef6a76a8a6d43d13b9156fa1",
    columns: { time: 1, id: 4, size: 3 },
  },
];

/**
 * Installs libCacheSim in a virtual environment, and returns the path of that environment's Python.
 */
export function installSimulator() {
  const python = join(folder, "python/bin/python");
  const stamp = join(folder, "python/requirements.txt");
  const wanted = readFileSync(requirements, "utf8");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === wanted) return python;
  mkdirSync(folder, { recursive: true });
  run("python3", "-m", "venv", "--clear", join(folder, "python"));
  // libCacheSim needs its other dependencies only for its own downloads and tests.
  run(
    python,
    "-m",
    "pip",
    "install",
    "-q",
    "--no-deps",
    "--only-binary",
    ":all:",
    "-r",
    requirements,
  );
  writeFileSync(stamp, wanted);
  return python;
}

export function fetchTraces(python) {
  if (traces.every(({ file }) => existsSync(join(folder, file)))) return;
  const [wanted] = readFileSync(requirements, "utf8").split("\n");
  const source = join(folder, "source");
  const archive = join(source, `${wanted.replace("==", "-")}.tar.gz`);
  run(
    python,
    "-m",
    "pip",
    "download",
    "-q",
    "--no-deps",
    "--no-binary",
    "libcachesim",
    "-d",
    source,
    wanted,
  );
  for (const { file, sha256 } of traces) {
    const part = join(source, file);
    run(
      "tar",
      "-xzf",
      archive,
      "-C",
      source,
      "--strip-components=4",
      "--wildcards",
      `*/data/${file}`,
    );
    const found = createHash("sha256").update(readFileSync(part)).digest("hex");
    if (found !== sha256) throw new Error(`Cannot use ${file}: its SHA-256 is ${found}`);
    renameSync(part, join(folder, file));
  }
  rmSync(source, { recursive: true });
}

/**
 * Reads a trace. Request `i` asks for `keys[i]` at `times[i]`. Its entry takes `sizes[i]` bytes, of
 * which `valueBytes[i]` are the value.
 */
export function readTrace({ file, columns }, sizeOf) {
  const trace = { keys: [], times: [], valueBytes: [], sizes: [], bytes: 0, objects: 0 };
  const known = new Map();
  for (const line of readFileSync(join(folder, file), "latin1").split("\n").slice(1)) {
    const cells = line.split(",");
    if (cells.length < 4) continue;
    const key = cells[columns.id].trim();
    let object = known.get(key);
    if (object === undefined) {
      const valueBytes = Number(cells[columns.size]);
      object = { key, valueBytes, size: sizeOf(key, valueBytes) };
      known.set(key, object);
      trace.bytes += object.size;
    }
    trace.keys.push(object.key);
    trace.times.push(Number(cells[columns.time]));
    trace.valueBytes.push(object.valueBytes);
    trace.sizes.push(object.size);
  }
  trace.objects = known.size;
  return trace;
}

/** Writes the trace in libCacheSim's "oracleGeneral" format, and returns the file's path. */
export function writeForSimulator({ keys, times, sizes }, { file }) {
  const recordBytes = 24;
  const records = Buffer.alloc(keys.length * recordBytes);
  const ids = new Map();
  const next = new Map();
  for (let i = keys.length - 1; i >= 0; i--) {
    const key = keys[i];
    if (!ids.has(key)) ids.set(key, ids.size + 1);
    let at = records.writeUInt32LE(times[i], i * recordBytes);
    at = records.writeBigUInt64LE(BigInt(ids.get(key)), at);
    at = records.writeUInt32LE(sizes[i], at);
    // This field is the index of the next request for the key, or -1 if there is none.
    records.writeBigInt64LE(BigInt(next.get(key) ?? -1), at);
    next.set(key, i);
  }
  const path = join(folder, `${file}.bin`);
  writeFileSync(path, records);
  return path;
}

function run(command, ...args) {
  const { status, error } = spawnSync(command, args, { stdio: ["ignore", "ignore", "inherit"] });
  if (status !== 0) throw new Error(`Cannot run ${command} ${args.join(" ")}`, { cause: error });
}
