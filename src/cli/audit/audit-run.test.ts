import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { beforeEach, expect, test } from "vitest";
import { findLogs } from "../../operations/audit/log-files.ts";
import { readRecords } from "../../operations/audit/read-records.ts";
import type { AuditKey, AuditRecord } from "../../wire/audit-record.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "portal-audit-"));
  return () => rmSync(folder, { recursive: true });
});

type Fields = Partial<AuditRecord>;
const caller = { name: "ann", address: "10.0.0.1:5", library: "curl", protocol: "http" } as const;
const timeOf = (second: number) => new Date(Date.UTC(2026, 0, 1, 0, 0, second)).toISOString();
const line = (second: number, fields: Fields = {}) =>
  `${JSON.stringify({ time: timeOf(second), member: "m1", operation: "Txn", ...fields })}\n`;
const logOf = (...records: Fields[]) => records.map((fields, at) => line(at, fields)).join("");
const put = (key: string, more?: Partial<AuditKey>): Fields => ({
  keys: [{ action: "put", key, ...more }],
});
const del = (key: string, more?: Partial<AuditKey>) =>
  put(key, { action: "delete", deleted: 1, ...more });
const expire = (lease: string): Fields => ({ operation: "LeaseExpire", lease, omittedKeys: 9 });

function write(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

async function audit(words: string[], ...chunks: (string | Buffer)[]) {
  const { io, out, err } = testIo({ env: { PORTAL_KEY: "client-key.pem" } });
  const code = await runCommandLine(["audit", ...words], { ...io, stdin: Readable.from(chunks) });
  const lines = out().split("\n").slice(0, -1);
  const seconds = lines.map((text) => Number(text.slice(17, 19)));
  return { code, out: out(), err: err(), seconds, texts: lines.map((text) => text.slice(30)) };
}

test("distinguishes the deletion from calls that only resemble it", async () => {
  const log = logOf(
    put("a/b"),
    { ...del("a/b"), result: "refused", error: "denied" },
    { ...del("a/b"), result: "unknown" },
    { ...del("a/", { end: "a0", deleted: 3 }), result: "ok", caller, revision: 7 },
    del("a/b", { deleted: 0 }),
    del("a", { end: "\0" }),
  );
  expect(await audit(["-", "--key", "a/b"], log)).toMatchObject({
    err: "",
    texts: [
      'Txn  wrote "a/b"',
      'Txn  REFUSED  tried to delete "a/b"  error "denied"',
      'Txn  RESULT UNKNOWN  tried to delete "a/b"',
      'Txn  deleted 3 keys in ["a/", "a0")  by "ann" at 10.0.0.1:5 (curl)  revision 7',
      'Txn  found nothing to delete at "a/b"',
      'Txn  deleted 1 key in ["a", end)  ("a/b" was already gone, according to these files)',
    ],
  });
});

test.for<[string, Fields, boolean]>([
  ["--key=b", put("bb"), false],
  ["--key=b", del("a", { end: "b" }), false],
  ["--key=b", del("b", { end: "c" }), true],
  ["--key=\uFF5E", del("a", { end: "😀" }), true],
  ['--key=a"\\\\b', put('a"\\b'), true],
  ["--prefix=b", put("bb"), true],
  ["--prefix=b", put("c"), false],
  ["--prefix=b", del("b1", { end: "b2" }), true],
  ["--prefix=b", del("b2", { end: "b1" }), false],
  ["--prefix=b", { keys: [{ action: "put", keyBase64: "Yv8=" }] }, true],
  ["--prefix=", put("a"), true],
  [`--key=${"k".repeat(5000)}`, put("k".repeat(4096), { truncated: true }), true],
  ["--caller=ann", { caller }, true],
  ["--caller=an", { caller }, false],
  ["--caller=10.0.0.1", { caller }, true],
  ["--caller=10.0.0.1", { caller: { ...caller, address: "10.0.0.11:5" } }, false],
  ["--caller=::1", { caller: { ...caller, onBehalfOfAddress: "[::1]:5" } }, true],
  ["--caller=3f2a", { caller: { ...caller, onBehalfOf: "deploy token 3f2a" } }, true],
  ["--since=2026-01-01T01:00+01:00", {}, true],
  ["--since=2026-01-01T00:01Z", {}, false],
])("applies filter %#", async ([flag, fields, matches]) => {
  const log = logOf({ caller, result: "ok", revision: 2, ...fields });
  expect(await audit(["-", flag], log)).toMatchObject({
    code: 0,
    seconds: matches ? [0] : [],
  });
});

test("follows the lease of a key that the record of its expiry omits", async () => {
  const log = logOf(put("k", { lease: "a" }), put("k", { lease: "b" }), expire("a"), expire("b"));
  const search = (...flags: string[]) => audit(["-", "--since", timeOf(2), ...flags], log);
  expect(await search("--key=k")).toMatchObject({
    err: "",
    texts: ['LeaseExpire b  deleted "k" (its last put named this lease)'],
  });
  expect(JSON.parse((await search("--key=k", "-w=json")).out)).toEqual({
    ...JSON.parse(line(3, expire("b"))),
    inferred: "deleted-with-lease",
  });
  expect((await search("--prefix=k")).out).toContain('may have removed keys under "k"');
  expect((await search("--key=older")).err).toContain("omitted from 2 of the other records");
});

test("finds a record that follows a torn one, wherever that was cut", async () => {
  const [torn = "", next] = ["other", "k"].map((key) =>
    line(1, { caller, result: "ok", revision: 2, ...put(key) }),
  );
  const lines = [...torn.trim()].map((_, at) => torn.slice(0, at + 1) + next);
  expect((await audit(["-", "--key=k"], ...lines)).texts).toHaveLength(lines.length);
  expect((await audit(["-", "--key=x"], ...lines)).err).toContain(`${lines.length} damaged lines`);
});

test("merges members, and reads each backup once", async () => {
  const first = write("a-2026-01-01T00-00-01.000.log.gz", gzipSync(line(1)));
  const second = write("a-2026-01-01T00-00-03.000.log", line(3));
  const unfinished = write("a-2026-01-01T00-00-03.000.log.gz", "");
  const active = write("a.log", line(5));
  const other = write("a-b.log", line(2, { member: "m2" }) + line(6, { member: "m2" }));
  expect((await audit([active])).seconds).toEqual([1, 3, 5]);
  expect((await audit([second, first])).seconds).toEqual([1, 3]);
  const all = await audit([other, unfinished, active, first, second, active, "-"], line(4));
  expect(all).toMatchObject({ seconds: [1, 2, 3, 4, 5, 6], err: "" });
});

test("misses no record if the member rotates and compresses meanwhile", async () => {
  write("a-2026-01-01T00-00-01.000", line(1));
  const [second, active] = [write("a-2026-01-01T00-00-02.000", line(2)), write("a", line(3))];
  const times: string[] = [];
  for await (const records of readRecords(await findLogs([active]), expect.unreachable)) {
    if (times.push(...records.map(({ time }) => time)) > 1) continue;
    writeFileSync(`${second}.gz`, gzipSync(line(2)));
    rmSync(second);
    renameSync(active, `${active}-2026-01-01T00-00-03.000`);
    write("a", "");
  }
  expect(times).toEqual([1, 2, 3].map(timeOf));
});

test("skips other lines and counts torn ones, wherever the chunks end", async () => {
  const record = (second: number) => line(second, put("é"));
  const text = `\uFEFF${record(1)}{"level":"info"}\nready\n{"time":"20${record(2)}${line(3, { keys: [null as never] })}\0\0${record(4).trim()}`;
  const plain = Buffer.from(text.replaceAll("\n", "\r\n"));
  for (const bytes of [plain, gzipSync(plain)]) {
    const { seconds, err } = await audit(
      ["-", "--key=é"],
      ...[...bytes].map((it) => Buffer.of(it)),
    );
    expect(seconds).toEqual([1, 2, 4]);
    expect(err).toContain("standard input has 3 damaged lines (the first is line 4)");
  }
});

test.for([
  ["to its end", [gzipSync(line(1)).subarray(0, -4)]],
  ["code page", [Buffer.from(line(1, put("é")), "latin1")]],
  ["1 damaged line", [...Array(40).fill(Buffer.alloc(2 ** 20, "x")), "\n", line(1)]],
] as const)("continues after the warning: %s", async ([warning, chunks]) => {
  const { code, err } = await audit(["-", write("b.log", line(2))], ...chunks);
  expect([code, err]).toEqual([0, expect.stringContaining(warning)]);
});

test("reports gaps, crashes and the covered period", async () => {
  const start = { operation: "AuditStart" };
  const gap = { operation: "AuditGap", lostRecords: 12, since: timeOf(2) };
  const log = logOf(
    start,
    { operation: "AuditStop" },
    start,
    gap,
    { ...start, member: "m2" },
    start,
  );
  expect((await audit(["-", "--key=k", "-w=json"], log)).err.split("\n")).toEqual([
    `Warning: m1 lost 12 of its records between ${timeOf(2)} and ${timeOf(3)}`,
    `Warning: m1 crashed or could not write its last lines, so records may be missing between ${timeOf(3)} and ${timeOf(5)}`,
    "No record matches.",
    "Each member logs only the calls that it receives. The input covers:",
    `  m1 from ${timeOf(0)} to ${timeOf(5)}`,
    `  m2 from ${timeOf(4)} to ${timeOf(4)}`,
    "",
  ]);
});

test.for(["simple", "json"])("escapes control characters in the format %s", async (format) => {
  const text = "\x1b[31m\n\u202e\x9b";
  const log = logOf({ ...put(text), member: text, caller: { ...caller, library: text } });
  expect((await audit(["-", "-w", format], log)).out).toMatch(/^[ -~]+\n$/);
});

test("explains bad input", async () => {
  for (const [words, code, message] of [
    [[], 128, "needs a file"],
    [["-", "--key=a", "--prefix=a"], 128, "cannot be combined"],
    [["-", "--since=soon"], 128, "neither an age nor a time"],
    [[folder], 1, "is a directory"],
    [[write("a", line(1)), join(folder, "missing")], 1, "does not exist"],
    [[write("b", `host portal[1]: ${line(1)}`)], 1, "without a prefix"],
    [[write("c", Buffer.from(`\uFEFF${line(1)}`, "utf16le"))], 1, "UTF-16"],
  ] as const) {
    expect(await audit([...words])).toMatchObject({
      code,
      out: "",
      err: expect.stringContaining(message),
    });
  }
});

test("finds the logins of a user", async () => {
  const anonymous = { caller: { ...caller, name: "" }, request: { name: "ann" } };
  const log = logOf(
    { ...anonymous, operation: "Authenticate" },
    { ...anonymous, operation: "UserAdd" },
  );
  expect((await audit(["-", "--caller", "ann"], log)).seconds).toEqual([0]);
});

test("accepts a key as it was printed", async () => {
  const binary: Fields = {
    caller,
    result: "ok",
    revision: 1,
    keys: [{ action: "put", keyBase64: "Yf8=" }],
  };
  const log = logOf(binary, put("a\\b"), put('a"\n\u202eé'));
  const { texts } = await audit(["-"], log);
  const keys = texts.map((text) => /wrote "(\S*)"/.exec(text)?.[1]);
  const found = keys.map(async (key) => (await audit(["-", `--key=${key}`], log)).seconds);
  expect(await Promise.all(found)).toEqual([[0], [1], [2]]);
  expect((await audit(["-", "--key=a\\b"], log)).err).toContain("invalid escape");
});

test("warns of another program's backups unless they are named", async () => {
  const files = [write("a.log", line(1)), write("a.log.1", line(0))];
  expect((await audit(files.slice(0, 1))).err).toMatch(/a\.log\.1 was not read/);
  expect(await audit(files)).toMatchObject({ err: "", seconds: [0, 1] });
});

test("joins the parts of a record, and warns if one is missing", async () => {
  const [first, second, third] = [
    line(0, { ...put("a"), part: 1, continues: true }),
    line(0, { ...put("b"), part: 2, continues: true }),
    line(0, { ...put("c"), part: 3 }),
  ];
  expect(await audit(["-"], first, "another line\n", second, third)).toMatchObject({
    texts: ['Txn  wrote "a", wrote "b", wrote "c"'],
    err: "",
  });
  for (const lines of [[first, second], [first, third], [third]]) {
    const { out, err } = await audit(["-"], ...lines);
    expect(out.match(/wrote/g)).toHaveLength(lines.length);
    expect(err).toContain("only some lines of a long record");
  }
});

test("the file of refusals neither extends the covered period nor looks like a crash", async () => {
  const refused = { ...put("a"), result: "refused", revision: 1 } as const;
  write("audit.refused.log", line(1, refused) + line(6, refused));
  const marks = [
    line(5, { operation: "AuditStart" }),
    line(6, { operation: "AuditStop" }),
    line(7, { operation: "AuditStart" }),
  ];
  const path = write("audit.log", marks.join(""));
  expect(await audit([path, "--key", "a"])).toMatchObject({ seconds: [1, 6], err: "" });
  expect((await audit([path, "--key", "b"])).err).toContain(`m1 from ${timeOf(5)} to`);
});
