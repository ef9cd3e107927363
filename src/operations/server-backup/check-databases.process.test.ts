// Checks sound and damaged databases with the real sqlite3, and with one that misbehaves.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { runProgram } from "../../io/process/run-program.ts";
import { checkDatabases } from "./check-databases.ts";
import { findPageDamage } from "./find-page-damage.ts";
import { redefine, sql } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-check-"));
afterAll(() => rmSync(folder, { recursive: true }));
const path = join(folder, "db");
const rows = "CREATE TABLE t AS SELECT 'row ' || value AS a FROM generate_series(1, 2000)";

function create(...statements: string[]): void {
  rmSync(path, { force: true });
  sql(path, ...statements);
}

const edit = (change: (bytes: Buffer) => Buffer) => writeFileSync(path, change(readFileSync(path)));
/** Page 2 is the root of `t`, and this is the offset of its first leaf. */
const leaf = 2 * 4096;
const zeroLeaf = (bytes: Buffer) => bytes.fill(0, leaf, leaf + 4096);

async function verdict(run = runProgram): Promise<string> {
  const { damaged, unchecked } = await checkDatabases(folder, ["db"], run);
  expect(JSON.stringify(unchecked)).not.toMatch(/malformed|corrupt|damaged/);
  return damaged.length > 0 ? "damaged" : unchecked.length > 0 ? "unchecked" : "sound";
}

describe.skipIf(!hasBackupPrograms)("the check of a database", () => {
  test.each([
    ["newer syntax", "CREATE TABLE t(a) WITH FUTURE"],
    ["a value in an unknown format", "CREATE TABLE t(a, b AS (json(a)) NOT NULL)"],
    ["an unknown modifier", "CREATE TABLE t(a, b AS (date(0, 'future')) NOT NULL)"],
    ["an unknown function", "CREATE TABLE t(a, b AS (own(a)) NOT NULL)"],
  ])("tells %s from damage", async (_, statement) => {
    create(rows);
    redefine(path, "t", statement);
    expect(await verdict()).toBe("unchecked");
    edit(zeroLeaf);
    expect(await verdict()).toBe("damaged");
  });

  const [index, search] = ["CREATE INDEX x ON t(a || 1)", "CREATE VIRTUAL TABLE x USING fts5(a)"];
  test.each([
    ["an unknown collation", index, "CREATE INDEX x ON t(a COLLATE own)"],
    ["an index that evaluates differently", index, "CREATE INDEX x ON t(a || 2)"],
    ["an unknown module", search, "CREATE VIRTUAL TABLE x USING own(a)"],
    ["an unknown tokenizer", search, "CREATE VIRTUAL TABLE x USING fts5(a, tokenize = own)"],
    ["a newer full-text index", `${search}; UPDATE x_config SET v = 99`, search],
  ])("tells %s from damage", async (_, creation, statement) => {
    create(".dbconfig defensive off", rows, creation);
    redefine(path, "x", statement);
    expect(await verdict()).not.toBe("damaged");
    edit(zeroLeaf);
    expect(await verdict()).toBe("damaged");
  });

  test.each([
    ["prints other lines", 'echo note; echo note >&2; "$@" && echo done', "sound"],
    ["is missing", "no-such-sqlite3", "unchecked"],
    ["is killed", "kill -9 $$", "unchecked"],
    ["prints nothing", "true", "unchecked"],
    ["hangs", "exec sleep 600", "unchecked"],
  ])("finds only real damage if sqlite3 %s", async (name, script, expected) => {
    const limit = name === "hangs" && { timeout: 50 };
    const run: typeof runProgram = (command, options) =>
      runProgram(["sh", "-c", script, "sh", ...command], { ...options, ...limit });
    create(rows);
    expect(await verdict(run)).toBe(expected);
    edit(zeroLeaf);
    expect(await verdict(run)).toBe("damaged");
  });

  const set = (bytes: Buffer, offset: number, value: number) =>
    bytes.fill(value, offset, offset + 1);
  test.each<[string, (bytes: Buffer) => Buffer]>([
    ["the file has only", (it) => it.subarray(0, -4096)],
    ["is used twice", (it) => set(it, 4096 + 11, 2)],
    ["does not exist", (it) => set(it, 4096 + 11, 200)],
    [
      "is never used",
      (it) => set(Buffer.concat([it, Buffer.alloc(4096)]), 31, it.length / 4096 + 1),
    ],
    ["cells of the wrong size", (it) => set(it, leaf + 4, 1)],
    ["a record of the wrong size", (it) => set(it, it.indexOf("row 1999") - 1, 0)],
    ["rows out of order", (it) => set(it, it.indexOf("row 1999") - 3, 0)],
    ["an invalid schema entry", (it) => set(it, it.indexOf("TABLE"), 255)],
  ])("reports without sqlite3: %s", async (problem, damage) => {
    create(rows);
    edit(damage);
    expect(await findPageDamage(path)).toContain(problem);
  });

  test.each([
    "PRAGMA page_size = 512; PRAGMA auto_vacuum = INCREMENTAL",
    "PRAGMA page_size = 65536",
    "PRAGMA encoding = 'UTF-16be'; PRAGMA auto_vacuum = FULL",
    "PRAGMA encoding = 'UTF-16le'; PRAGMA journal_mode = WAL",
    ".filectrl reserve_bytes 8",
    ".filectrl chunk_size 1000000",
  ])("accepts every kind of page after %s", async (setting) => {
    const columns = Array.from({ length: 900 }, (_, at) => `c${at}`);
    create(
      setting,
      `BEGIN; CREATE TABLE t(a UNIQUE); CREATE TABLE "一 Ā"(a); CREATE VIEW v AS SELECT 1; ${search};
      INSERT INTO t(rowid, a) SELECT value << (abs(value) / 6), zeroblob((value + 301) * 9) FROM generate_series(-300, 300);
      CREATE TABLE k(a PRIMARY KEY) WITHOUT ROWID; INSERT INTO k SELECT value FROM generate_series(0, 3000);
      CREATE TABLE wide(${columns}); INSERT INTO wide(c0) VALUES (1), (zeroblob(100000));
      CREATE TRIGGER g AFTER DELETE ON k BEGIN INSERT INTO x VALUES (old.a); END;
      DELETE FROM t WHERE length(a) % 4 = 0; DELETE FROM k WHERE a % 7 = 3; COMMIT`,
    );
    expect(await findPageDamage(path)).toBeUndefined();
  });
});
