import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, expect, test } from "vitest";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { SecretKeys } from "../../operations/key-files/secret-keys.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const portal = await Portal.start({ memory: true });
const root = mkdtempSync(join(tmpdir(), "portal-secrets-"));
const file = join(root, "live.env");
afterAll(async () => {
  await portal.close();
  rmSync(root, { recursive: true });
});

async function worker(...words: string[]) {
  const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: String(portal.endpoints) } });
  await runCommandLine(["worker", ...words], io);
  expect(out() + err()).not.toContain("hunter");
  return out() + err();
}

const keyOfToken = async () =>
  JSON.parse(await worker("show", "web", "-w", "json")).spec.secrets.TOKEN;
const token = async () => (await portal.client.get(await keyOfToken()))?.text;
const under = async (prefix: string) => (await portal.client.getAll({ prefix })).kvs;

test("imports a file as secrets that stay out of the code and follow a rollback to a generation", async () => {
  writeTree(root, { "a.js": "code", ".next/dev/compiled.js": "hunter1" });
  writeFileSync(file, "TOKEN=hunter1\nEMPTY=\n");
  await worker("deploy", "web", root, "--secret-file", file, "--no-wait", "--", "node", "a.js");
  expect(await token()).toBe("hunter1");
  expect(await worker("deploy", "web", root, "--no-wait")).toContain("unchanged");
  const code = (await under("scheduler-artifacts/chunks/"))
    .map(({ value }) => gunzipSync(value))
    .join();
  expect(code).toContain("a.js");
  expect(code).not.toContain("hunter");
  writeFileSync(file, "\ufeffTOKEN=hunter1\r\n", "utf16le");
  expect(await worker("set", "web", "--secret-file", file)).toContain("unchanged");
  writeFileSync(file, "TOKEN=hunter2");
  expect(await worker("set", "web", "--secret-file", file)).toContain("changed secrets.TOKEN");
  expect(await token()).toBe("hunter2");
  expect(await worker("rollback", "web")).toContain("no earlier code");
  expect(await token()).toBe("hunter2");
  expect(await worker("rollback", "web", "1")).toContain("earlier values of the secrets TOKEN");
  expect(await worker("history", "web")).toContain("rolled back to 1 with its secrets TOKEN");
  expect(await token()).toBe("hunter1");
  const key = Buffer.from(await keyOfToken());
  await worker("delete", "web");
  expect((await new SecretKeys().read(portal.client)).has(key)).toBe(true);
});

test("prune deletes the values that a worker's history no longer refers to", async () => {
  writeFileSync(file, "A=hunter1");
  for (const name of ["live", "gone"]) {
    await worker("create", name, "--", "true");
    await worker("set", name, "--secret-file", file);
  }
  await worker("delete", "gone");
  await worker("set", "live", "--unset", "A");
  await portal.client.put("secrets/live/A@0123456789ab", "unused");
  await portal.client.put("secrets/live/manual", "manual");
  expect(await worker("prune")).toContain("unused secrets deleted: 1");
  expect((await under("secrets/live/")).map(({ text }) => text)).toEqual(["hunter1", "manual"]);
  expect(await under("secrets/gone/")).toHaveLength(1);
});

test.each([
  ["missing", "A=hunter", "There is no worker"],
  ["api", "A=hunter\nB.C=hunter", "B.C"],
  ["api", `A=hunter\nB=${"x".repeat(200_000)}`, "Cannot import B"],
])("stores nothing if the import is refused (%#)", async (name, text, message) => {
  await worker("create", "api", "--", "true");
  writeFileSync(file, text);
  expect(await worker("set", name, "--secret-file", file)).toContain(message);
  expect(await under(`secrets/${name}/`)).toEqual([]);
});
