// Exchanges random database files between Portal and the Go bbolt library, and compares what each
// of them reads.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { describe, test } from "vitest";
import { Random } from "../../../dist/src/base/random.js";
import { systemDisk as disk } from "../../../dist/src/io/disk/disk.js";
import { BboltFile } from "../../../dist/src/store/storage/bbolt/bbolt-file.js";
import { BboltWriter } from "../../../dist/src/store/storage/bbolt/bbolt-writer.js";
import { binary } from "../binaries.mjs";
import { temporaryPaths } from "../fixtures.mjs";

/** Defines the tests for `count` seeds, starting at `firstSeed`. */
export function testRandomFiles(firstSeed, count) {
  const newPath = temporaryPaths("bbolt");
  const seeds = Array.from({ length: count }, (_, index) => firstSeed + index);

  describe.each(seeds)("with seed %i", (seed) => {
    let ours;

    test("bbolt reads a file that Portal wrote", async () => {
      ours = newPath("ours.db");
      const written = await writeRandom(ours, new Random(seed));
      same(run("bboltcheck", "dump", ours), written);
      same(await dump(ours), written);
    });

    test("Portal reads its file after bbolt modified it", async () => {
      const changed = run("bboltcheck", "churn", `${seed}`, ours);
      same(await dump(ours), changed);
      rmSync(ours);
    });

    test("Portal reads a file that bbolt wrote", async () => {
      const path = newPath("theirs.db");
      const written = run("bboltcheck", "write", `${seed}`, path);
      same(await dump(path), written);
      rmSync(path);
    });
  });
}

/** Builds the line that `bboltcheck dump` prints for a bucket: its name, record count and hash. */
class RecordHash {
  #hash = createHash("sha256");
  #records = 0;

  add(...parts) {
    this.#records += 1;
    for (const part of parts) {
      const length = Buffer.alloc(4);
      length.writeUInt32LE(part.length);
      this.#hash.update(length).update(part);
    }
  }

  line(name) {
    return `bucket ${name.toString("hex")} ${this.#records} ${this.#hash.digest("hex")}`;
  }
}

/** Writes a random file, and returns the expected output of `bboltcheck dump`. */
async function writeRandom(path, random) {
  const writer = await BboltWriter.create({ disk, path, chunkBytes: 16_384 });
  const lines = new Map();
  for (let left = random.below(10); left > 0; left--) {
    const name = `bucket ${left}`;
    const records = randomRecords(random);
    const bucket = writer.bucket(name);
    const hash = new RecordHash();
    for (const [key, value] of records) {
      hash.add(key, value);
      if (!bucket.add(key, value)) await writer.drained();
    }
    lines.set(name, hash.line(Buffer.from(name)));
  }
  const { sizeBytes } = await writer.finish();
  const sorted = [...lines].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, line]) => line);
  return `${[`file ${path} ${sizeBytes}`, ...sorted].join("\n")}\n`;
}

function randomRecords(random) {
  const records = new Map();
  const count = random.pick([0, 1, 3, 60, 800, 4_000]);
  for (let i = 0; i < count; i++) {
    const isLong = random.below(60) === 0;
    const key = random.bytes(1 + random.below(isLong ? 7_000 : 18));
    const value = random.bytes(random.pick([0, 10, 50, 200, isLong ? 30_000 : 400]));
    records.set(key.toString("latin1"), [key, value]);
  }
  return [...records.values()].sort(([a], [b]) => Buffer.compare(a, b));
}

/** Reads a file with Portal, and returns the lines that `bboltcheck dump` would print. */
export async function dump(path) {
  const file = await BboltFile.open({ disk, path });
  await file.check();
  const lines = [`file ${path} ${file.sizeBytes}`];
  for (const name of file.bucketNames()) {
    const hash = new RecordHash();
    for await (const batch of file.scan(name)) {
      for (let i = 0; i < batch.count; i++) hash.add(batch.key(i), batch.value(i));
    }
    lines.push(hash.line(name));
  }
  await file.close();
  return `${lines.join("\n")}\n`;
}

/** Runs one of the Go programs, and returns its output. */
export function run(program, ...args) {
  const options = { encoding: "utf8", maxBuffer: 1 << 26, stdio: ["ignore", "pipe", "pipe"] };
  return execFileSync(binary(program), args, options);
}

/** Compares two dumps line by line, so that a failure reports only the first difference. */
export function same(found, wanted) {
  const [ours, theirs] = [found, wanted].map((text) => text.split("\n"));
  const at = theirs.findIndex((line, i) => line !== ours[i]);
  if (at >= 0) throw new Error(`line ${at}: ${ours[at]}, expected ${theirs[at]}`);
  assert.equal(ours.length, theirs.length);
}
