// Packs and unpacks recorded data directories, in which each file is compressed separately. Also
// lists everything that a client can see of a store.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";

const suffix = ".br";
/** Git does not store empty directories, so this file stands in each one. */
const emptyDirectoryMarker = ".empty";
const maxShownBytes = 200;

/** A disk reserve holds megabytes of random bytes. Any length is valid, so recordings truncate it. */
export const maxReserveBytes = 64;

/** The line that `contentOf` adds when authentication is enabled. */
export const hasAuthentication = "authentication is on";

/** The location of the recorded backup series on S3. */
export const s3Series = "s3://bucket/portal/backups";

export function writePacked(file, bytes) {
  // Use the largest window, because the files are mostly zeros and distant repetitions.
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file + suffix, brotliCompressSync(bytes, { params }));
}

export function readPacked(file) {
  return brotliDecompressSync(readFileSync(file + suffix));
}

export function packFolder(folder, target) {
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const place = join(target, relative(folder, path));
    if (entry.isFile()) {
      const bytes = readFileSync(path);
      writePacked(place, entry.name === "reserve" ? bytes.subarray(0, maxReserveBytes) : bytes);
    } else if (entry.isDirectory() && readdirSync(path).length === 0) {
      mkdirSync(place, { recursive: true });
      writeFileSync(join(place, emptyDirectoryMarker), "");
    }
  }
}

export function unpackFolder(packed, target) {
  for (const entry of readdirSync(packed, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const directory = join(target, relative(packed, entry.parentPath));
    mkdirSync(directory, { recursive: true });
    if (entry.name === emptyDirectoryMarker) continue;
    const name = entry.name.slice(0, -suffix.length);
    writeFileSync(join(directory, name), readPacked(join(entry.parentPath, name)));
  }
}

/**
 * Saves the objects of a `MockS3` under their keys. It also saves their modification times, because
 * Portal takes the time of a full backup from there.
 */
export function packBucket(s3, target) {
  const times = {};
  for (const [key, { bytes, modifiedMs }] of s3.objects) {
    writePacked(join(target, key), bytes);
    times[key] = new Date(modifiedMs).toISOString();
  }
  writeFileSync(`${target}.json`, `${JSON.stringify(times, undefined, 2)}\n`);
}

export function unpackBucket(packed, s3) {
  for (const [key, time] of Object.entries(JSON.parse(readFileSync(`${packed}.json`, "utf8")))) {
    s3.objects.set(key, { bytes: readPacked(join(packed, key)), modifiedMs: Date.parse(time) });
  }
}

/** Describes the store with one line for each key, event, lease, user and role. */
export async function contentOf(client) {
  const { hash, hashRevision: revision, compactRevision } = await client.maintenance.hashKv();
  const { kvs } = await client.getAll({ all: true });
  return [
    `compacted at ${compactRevision}`,
    `hash ${hash} at revision ${revision}`,
    ...kvs.map((kv) => `key ${describeKeyValue(kv)}`),
    ...(await changesOf(client, compactRevision + 1, revision)),
    ...(await leasesOf(client)),
    ...(await accountsOf(client)),
  ];
}

function describeKeyValue({ key, value, createRevision, modRevision, version, lease }) {
  const place = `created ${createRevision}, changed ${modRevision}, version ${version}`;
  return `${textOf(key)} = ${textOf(value)}: ${place}, lease ${lease}`;
}

/** Formats bytes as a latin1 string, or as their length and hash if they are long. */
function textOf(bytes) {
  if (bytes.length <= maxShownBytes) return JSON.stringify(Buffer.from(bytes).toString("latin1"));
  return `${bytes.length} bytes with SHA-256 ${createHash("sha256").update(bytes).digest("hex")}`;
}

async function changesOf(client, startRevision, endRevision) {
  const changes = [];
  if (startRevision > endRevision) return changes;
  for await (const batch of client.watch({ all: true }, { startRevision }).batches()) {
    for (const { type, kv } of batch.events) changes.push(`${type} ${describeKeyValue(kv)}`);
    if (batch.revision >= endRevision) break;
  }
  return changes;
}

/** Describes each lease with its granted TTL, because the remaining TTL varies between runs. */
async function leasesOf({ leases }) {
  const { ids } = await leases.list();
  const found = await Promise.all(ids.map((id) => leases.timeToLive(id, { keys: true })));
  return found.map(
    ({ id, grantedTtlSeconds, keys }) =>
      `lease ${id} for ${grantedTtlSeconds} s: ${keys.map(textOf).sort()}`,
  );
}

async function accountsOf({ auth }) {
  const { users } = await auth.userList();
  const { roles } = await auth.roleList();
  const userLines = users.map(async (name) => `user ${name}: ${(await auth.userGet(name)).roles}`);
  const roleLines = roles.map(async (name) => {
    const { permissions } = await auth.roleGet(name);
    const granted = permissions.map(
      ({ type, key, rangeEnd }) => `${type} ${textOf(key)} to ${textOf(rangeEnd)}`,
    );
    return `role ${name}: ${granted}`;
  });
  const { enabled } = await auth.status();
  const all = await Promise.all([...userLines, ...roleLines]);
  return enabled ? [...all, hasAuthentication] : all;
}
