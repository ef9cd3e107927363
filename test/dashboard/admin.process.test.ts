// Tests exports, imports, users, roles and maintenance in a real browser. The tests share one page
// and one member, and the last one enables authentication.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import {
  isStoreShared,
  startTestDashboard,
  type TestDashboard,
} from "../../src/dashboard/testing/dashboard.ts";
import { Portal } from "../../src/portal.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import { findChromium, TestBrowser } from "./browser.ts";

ignoreStalls();

const chromium = findChromium();
const markup = "<img src=x onerror=alert(1)>";

describe.skipIf(!chromium || isStoreShared)("administration", { timeout: 900_000 }, () => {
  let dashboard: TestDashboard;
  let browser: TestBrowser;
  let page: Page;
  let address: string;
  let folder: string;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), "portal-admin-"));
    dashboard = await startTestDashboard({ "compact-when-full": "false" }, join(folder, "member"));
    address = await dashboard.listen();
    browser = await TestBrowser.start(chromium as string);
    page = await browser.open(`${address}/#/users`);
  });
  afterAll(async () => {
    await browser[Symbol.asyncDispose]();
    await dashboard[Symbol.asyncDispose]();
    await rm(folder, { recursive: true });
    expect(browser.violations).toEqual([]);
  });

  const go = (hash: string) => page.goto(`${address}/#/${hash}`);
  const value = async (key: string) => (await dashboard.client.get(key))?.text;
  const dialog = () => page.getByRole("dialog");
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const fill = (label: string, text: string) =>
    dialog().getByRole("textbox", { name: label, exact: true }).fill(text);
  async function confirm(name: string) {
    await dialog().getByRole("button", { name, exact: true }).click();
    await dialog().waitFor({ state: "detached" });
  }
  async function download(start: () => Promise<unknown>) {
    const [file] = await Promise.all([page.waitForEvent("download"), start()]);
    return file.path();
  }
  const choose = (buffer: Buffer) =>
    dialog()
      .getByLabel("File", { exact: true })
      .setInputFiles({ name: "keys.json", mimeType: "", buffer });

  test("exports a prefix, previews its import elsewhere and reports a conflict", async () => {
    const { client } = dashboard;
    await client.put(
      "scheduler/workers/web",
      JSON.stringify({ spec: { secrets: { A: "app/db" } } }),
    );
    await client.put("app/db", "hunter2");
    await client.put(`app/${markup}`, markup);
    await client.put("app/limit", "grüße");
    await client.put("copy/limit", "old");
    await go("keys?prefix=app/");
    await click("Export");
    await dialog().getByText(`app/${markup}`).waitFor();
    const exported = await readFile(await download(() => confirm("Export 3 keys")), "utf8");

    await click("Import");
    await choose(Buffer.from(exported.slice(0, -10)));
    await dialog().getByText("it is cut off at line 4").waitFor();
    await choose(Buffer.from(`\uFEFF${exported.replaceAll("\n", "\r\n")}`, "utf16le"));
    await dialog().getByText("0 to create, 0 to change, 3 identical").waitFor();
    await fill("Replace app/ with", "copy/");
    await dialog().getByText("2 to create, 1 to change").waitFor();
    expect(await dialog().innerText()).toContain(`copy/${markup}`);
    expect(await dialog().innerHTML()).not.toContain("hunter2");
    await dialog().getByLabel("Show secrets").check();
    await dialog().getByText("hunter2").waitFor();

    await client.put("copy/limit", "theirs");
    await click("Import 3 keys");
    await dialog().getByText("Skipped 1 key that changed after the preview").waitFor();
    expect([await value("copy/db"), await value("copy/limit")]).toEqual(["hunter2", "theirs"]);
    await click("Preview the rest");
    await dialog().getByText("theirs").waitFor();
    await confirm("Import 1 key");
    expect(await value("copy/limit")).toBe("grüße");
  });

  test("downloads a snapshot that can be restored", async () => {
    await dashboard.client.put("saved", "yes");
    await go("maintenance");
    const path = await download(() => click("Download snapshot"));
    const dataDir = join(folder, "restored");
    const { io, err } = testIo();
    const exitCode = await runCommandLine(["snapshot", "restore", path, "--data-dir", dataDir], io);
    expect(exitCode, err()).toBe(0);
    await using restored = await Portal.start({ dataDir });
    expect((await restored.client.get("saved"))?.text).toBe("yes");
  });

  test("compacts the history and disarms an alarm after confirmation", async () => {
    const { client } = dashboard;
    const { revision, header } = await client.put("compacted", "1");
    await go("maintenance");
    await click("Compact history");
    await dialog().getByLabel("Oldest revision to keep").fill(String(revision));
    await confirm("Compact");
    await expect(client.get("compacted", { revision: revision - 1 })).rejects.toThrow("compacted");

    const alarm = { action: "ACTIVATE", memberID: String(header.memberId), alarm: "NOSPACE" };
    const member = `http://${client.endpoints[0]?.replace("http://", "")}`;
    await fetch(`${member}/v3/maintenance/alarm`, { method: "POST", body: JSON.stringify(alarm) });
    await click("Disarm");
    await confirm("Disarm");
    expect((await client.maintenance.alarms()).alarms).toEqual([]);
  });

  test("creates, changes and deletes a role and a user", async () => {
    const { auth } = dashboard.client;
    await go("roles");
    await page.getByText("Authentication is off").waitFor();
    await click("New role");
    await fill("Name", markup);
    await confirm("Create");
    await click("Grant permission");
    await click("Read and write");
    await fill("Prefix", "app/");
    await confirm("Grant");
    await click("Grant permission");
    await click("Range");
    await fill("First key", "m");
    await fill("End, which is excluded", "p");
    await confirm("Grant");
    await click("Revoke access to keys under app/");
    await confirm("Revoke");
    const { permissions } = await auth.roleGet(markup);
    expect(permissions.map((one) => `${one.type} ${Buffer.from(one.rangeEnd)}`)).toEqual([
      "read p",
    ]);

    await go("users");
    await click("New user");
    await fill("Name", "ann");
    await fill("Password", "secret");
    await fill("Repeat the password", "secert");
    await click("Create");
    await dialog().getByText("The two passwords differ").waitFor();
    await fill("Repeat the password", "secret");
    await confirm("Create");
    await click("Grant role to ann");
    await dialog().getByRole("combobox").selectOption({ label: markup });
    await confirm("Grant");
    await click(`Revoke ${markup} from ann`);
    await confirm("Revoke");
    expect((await auth.userGet("ann")).roles).toEqual([]);
    await click("Delete user ann");
    await confirm("Delete user");
    await page.getByText("No users").waitFor();
    await go("roles");
    await click("Delete");
    await confirm("Delete role");
    await page.getByText("No roles").waitFor();
  });

  test("keeps an administrator signed in, and shows other users a refusal", async () => {
    const { auth } = dashboard.client;
    for (const user of ["root", "ops", "guest"]) await auth.userAdd(user, { password: "secret" });
    for (const user of ["root", "ops"]) await auth.userGrantRole(user, "root");
    await auth.enable();
    const signIn = async (name: string) => {
      await page.getByLabel("Name", { exact: true }).fill(name);
      await page.getByLabel("Password", { exact: true }).fill("secret");
      await click("Sign in");
    };
    await go("users");
    await page.getByRole("button", { name: "Sign in" }).waitFor();
    await signIn("ops");
    await page.getByText("Authentication is on").waitFor();
    expect(await page.getByRole("button", { name: "Delete user ops" }).isDisabled()).toBe(true);
    expect(await page.getByRole("button", { name: "Revoke root" }).count()).toBe(0);
    await click("Change password of ops");
    await fill("Password", "changed");
    await fill("Repeat the password", "changed");
    await confirm("Change password");
    expect(await auth.authenticate("ops", "changed")).not.toBe("");
    await page.reload();
    await page.getByText("Authentication is on").waitFor();

    await click("Sign out");
    await page.getByRole("button", { name: "Sign in" }).waitFor();
    await signIn("guest");
    await page.getByText("You do not have permission to see the users").waitFor();
    await go("maintenance");
    await page.getByText("These actions require the role root").waitFor();
    await go("keys?prefix=app/");
    await click("Export");
    await dialog().getByText("You do not have permission").waitFor();
    expect(await page.getByRole("button", { name: "Import" }).count()).toBe(0);
  });
});
