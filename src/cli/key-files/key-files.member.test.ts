// Tests `portal export` and `portal import` against a member.

import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const folder = await mkdtemp(join(tmpdir(), "portal-export-"));
const portal = await Portal.start({ memory: true });
const { client } = portal;
afterAll(async () => {
  await portal.close();
  await rm(folder, { recursive: true });
});

async function run(argv: string[], stdin = "") {
  const { io, out, err } = testIo({ stdin, env: { PORTAL_ENDPOINTS: String(portal.endpoints) } });
  return { exitCode: await runCommandLine(argv, io), out: out(), err: err() };
}

const fileOf = (...keys: object[]) => JSON.stringify({ format: "portal-keys", version: 1, keys });

test("exports to a file, previews the import and then writes", async () => {
  const path = join(folder, "app.json");
  await client.put("app/\x1b[2J", "one\ntwo");
  await client.put("app/b", "new");
  expect((await run(["export", "app/", "-o", path, "--dry-run"])).out).toMatch(
    /^app\/\\x1b\[2J\napp\/b\nWould export 2 keys/,
  );
  expect(await readdir(folder)).toEqual([]);
  expect((await run(["export", "--prefix", "app/", "-o", path])).out).toMatch(/^Exported 2 keys/);
  expect(await readFile(path, "utf8")).toBe((await run(["export", "app/"])).out);

  const { revision } = await client.put("copy/b", "old");
  const command = ["import", path, "--dest-prefix", "copy/"];
  expect((await run([...command, "--dry-run"])).out.split("\n")).toEqual([
    "create copy/\\x1b[2J: one\\ntwo",
    "change copy/b: old -> new",
    "1 to create, 1 to change, 0 identical",
    `Nothing was written. The store was at revision ${revision}.`,
    "",
  ]);
  await client.put("copy/b", "theirs");
  const late = await run([...command, "--unchanged-since", String(revision)]);
  expect(late).toMatchObject({ exitCode: 1, out: expect.stringContaining("conflict copy/b\n") });
  expect((await client.get("copy/b"))?.text).toBe("theirs");
  expect(await run(command)).toMatchObject({ exitCode: 0, err: "" });
  expect((await client.get("copy/b"))?.text).toBe("new");
});

test("a failed export keeps the previous file", async () => {
  const path = join(folder, "kept.json");
  await writeFile(path, "previous");
  expect((await run(["export", "app/", "-o", path, "--rev", "99999"])).exitCode).toBe(1);
  expect(await readFile(path, "utf8")).toBe("previous");
  expect(await readdir(folder)).not.toContain("kept.json.part");
});

test("a damaged file writes nothing", async () => {
  const result = await run(["import", "-"], fileOf({ key: "bad/a", value: "1" }, { key: "bad/b" }));
  expect(result).toMatchObject({ exitCode: 3, err: expect.stringContaining("entry 2") });
  expect(await client.get("bad/a")).toBeUndefined();
});

test("on a terminal, existing keys are changed only after confirmation", async () => {
  const path = join(folder, "ask.json");
  await writeFile(path, fileOf({ key: "ask", value: "file" }));
  await client.put("ask", "store");
  for (const [answer, value] of [
    ["n", "store"],
    ["y", "file"],
  ]) {
    const { io, out } = testIo({ stdin: `${answer}\n`, isTTY: true });
    Object.assign(io.stdin, { isTTY: true });
    await runCommandLine(["import", path, `--endpoints=${portal.endpoints}`], io);
    expect(out()).toContain("change ask: store -> file");
    expect((await client.get("ask"))?.text).toBe(value);
  }
});

test("a preview hides secrets, also under a new name, until they are requested", async () => {
  await client.put("scheduler/workers/web", JSON.stringify({ spec: { secrets: { A: "db/key" } } }));
  await client.put("db/key", "hunter1");
  const file = fileOf({ key: "db/key", value: "hunter2" });
  const preview = async (...flags: string[]) =>
    (await run(["import", "-", "--dry-run", ...flags], file)).out;
  expect(await preview()).toContain("change db/key: (hidden");
  expect(await preview("--dest-prefix", "x/")).toContain("create x/db/key: (hidden");
  expect(await preview("--show-secrets")).toContain("hunter1 -> hunter2");
});

test("leaves out stored code unless the flag or the prefix asks for it", async () => {
  const all = ["schedule", "scheduler-artifacts/chunks/a", "scheduler/workers/web"];
  for (const key of all) await client.put(key, "x");
  const keysOf = async (...argv: string[]) =>
    JSON.parse((await run(["export", ...argv])).out).keys.map(({ key }: { key: string }) => key);
  expect(await keysOf("sched")).toEqual([all[0], all[2]]);
  expect(await keysOf("scheduler")).toEqual([all[2]]);
  expect(await keysOf("")).not.toContain(all[1]);
  expect((await run(["export", "sched"])).err).toContain("--include-code");
  expect(await keysOf("sched", "--include-code")).toEqual(all);
  expect(await keysOf("scheduler-artifacts")).toEqual([all[1]]);
  const { revision } = await client.put("schedule", "y");
  await client.put("scheduler/workers/later", "x");
  expect(await keysOf("sched", "--rev", `${revision}`)).toEqual([all[0], all[2]]);
});

test("imports settings under a prefix, and explains mistaken prefixes", async () => {
  const load = (...flags: string[]) => run(["import", "-", "--format=env", ...flags], "A=$B");
  expect((await load("--prefix", "own/")).err).toContain("--dest-prefix");
  expect((await load("--dest-prefix", "own", "--dry-run")).err).toContain("ownA");
  expect((await load("--dest-prefix", "own/")).err).toContain("line 1 (A): references");
  expect((await client.get("own/A"))?.text).toBe("$B");
  expect((await load("--dest-prefix", "own/")).out).toContain("1 identical");
});
