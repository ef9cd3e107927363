// Tests the key browser's search, editor, comparisons, copies, files and masking in a real browser.
// The tests share one member and one page.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { startTestDashboard, type TestDashboard } from "../../src/dashboard/testing/dashboard.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import { findChromium, TestBrowser } from "./browser.ts";

ignoreStalls();

const chromium = findChromium();

describe.skipIf(!chromium)("the key browser", { timeout: 900_000 }, () => {
  let dashboard: TestDashboard;
  let browser: TestBrowser;
  let page: Page;
  let address: string;
  let root: string;
  beforeAll(async () => {
    dashboard = await startTestDashboard();
    root = dashboard.prefix;
    address = await dashboard.listen();
    browser = await TestBrowser.start(chromium as string);
    page = await browser.open(`${address}/#/keys`);
  });
  afterAll(async () => {
    await browser[Symbol.asyncDispose]();
    await dashboard[Symbol.asyncDispose]();
    // This includes violations of the content security policy.
    expect(browser.violations).toEqual([]);
  });

  const visit = (query: Record<string, string>) =>
    page.goto(`${address}/#/keys?${new URLSearchParams(query)}`);
  const openKey = async (name: string) => {
    await visit({ prefix: root, key: root + name });
    await page.getByRole("heading", { name: root + name }).waitFor();
  };
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const stored = async (name: string) => {
    const kv = await dashboard.client.get(root + name);
    return kv && Buffer.from(kv.value).toString();
  };
  const changedLines = (kind: "added" | "removed") =>
    page.locator(`.diff-rows .${kind} .text`).allTextContents();
  const editor = () => page.getByRole("textbox", { name: "Value", exact: true });

  test("searches keys and values, and can be stopped and continued", async () => {
    const filler = Array.from({ length: 120 }, (_, n) => [`find/${1000 + n}`, "<i>Needle</i>"]);
    await dashboard.putAll({ ...Object.fromEntries(filler), "find/z-needle": "", "find/zz": "" });
    await visit({ prefix: `${root}find/` });
    await page.getByLabel("Search keys and values").fill("needle");
    await page.getByText("100 matches so far, in 100 of 122 keys").waitFor();
    expect(await page.locator(".matches .preview").first().innerText()).toBe("<i>Needle</i>");

    // The next request is held back, so that there is something to stop.
    await page.route("**/api/search?*", () => {}, { times: 1 });
    const [held] = await Promise.all([page.waitForRequest("**/api/search?*"), click("Continue")]);
    await Promise.all([page.waitForEvent("requestfailed", (one) => one === held), click("Stop")]);
    await click("Continue");
    await page.getByText("121 matches in 122 keys").waitFor();

    await click("Keys");
    await page.getByText("1 match in 122 keys").waitFor();
    await page.getByRole("link", { name: "z-needle" }).click();
    await page.getByText("The value is empty").waitFor();
    expect(await page.locator(".matches mark").innerText()).toBe("needle");
  });

  test("loads the editor on demand, previews the change and keeps all other bytes", async () => {
    await dashboard.putAll({ settings: "\ufeffname: web\r\nhost: a\nport: 80\r\n" });
    await openKey("settings");
    await Promise.all([page.waitForRequest(/code-mirror/), click("Edit")]);
    await editor().press("Control+Home");
    await page.keyboard.press("End");
    // These letters are also shortcuts of the page, which must not fire while typing.
    await page.keyboard.type("-nt?");
    await expect.poll(() => changedLines("added")).toEqual(["⟨U+FEFF⟩name: web-nt?"]);
    const colour = (text: string) => `getComputedStyle(${text}).color`;
    const line = `document.querySelector(".code-editor").shadowRoot.querySelector(".cm-line")`;
    await page.waitForFunction(`${line}.firstElementChild !== null`);
    const isHighlighted = `${colour(line)} !== ${colour(`${line}.firstElementChild`)}`;
    expect(await page.evaluate(isHighlighted)).toBe(true);
    await page.keyboard.press("Control+Enter");
    await expect
      .poll(() => stored("settings"))
      .toBe("\ufeffname: web-nt?\r\nhost: a\nport: 80\r\n");
  });

  test.each([
    ["YAML", "a: 1\n", "a: [1\n"],
    ["JSON", '{"a": 1}', '{"a": 1,}'],
  ])("warns before it saves broken %s", async (syntax, valid, broken) => {
    await dashboard.putAll({ [syntax]: valid });
    await openKey(syntax);
    await click("Edit");
    await editor().fill(broken);
    await page.locator(".cm-lint-marker-error").waitFor();
    await page.keyboard.press("Control+Enter");
    await page.getByText(`The value is not valid ${syntax}`).waitFor();
    expect(await stored(syntax)).toBe(valid);
    await click("Save anyway");
    await expect.poll(() => stored(syntax)).toBe(broken);
  });

  test("keeps the edited text when another client deletes the key", async () => {
    await dashboard.putAll({ deleted: "old" });
    await openKey("deleted");
    await click("Edit");
    await editor().fill("mine");
    // The panel's watch starts asynchronously, so the deletion is repeated until the panel sees one.
    await expect
      .poll(async () => {
        if (await page.getByText("This key does not exist").count()) return true;
        await dashboard.putAll({ deleted: "theirs" });
        await dashboard.client.delete(`${root}deleted`);
        return false;
      })
      .toBe(true);
    expect(await editor().innerText()).toBe("mine");
  });

  test("warns before it creates a broken document", async () => {
    await click("New key");
    await page.getByLabel("Key", { exact: true }).fill(`${root}new.yaml`);
    await page.getByRole("dialog").getByLabel("Value").fill("a: b: c");
    await click("Create");
    await page.getByText("The value is not valid YAML").waitFor();
    expect(await stored("new.yaml")).toBeUndefined();
    await click("Create anyway");
    await page.getByRole("heading", { name: "new.yaml" }).waitFor();
  });

  test("compares any two versions, beyond the part that the history lists", async () => {
    const start = "unchanged\n".repeat(3_000);
    const revisions: string[] = [];
    for (const end of ["<b>one</b>", "two", "th\u202eree"]) {
      revisions.push(String((await dashboard.client.put(`${root}versions`, start + end)).revision));
    }
    await openKey("versions");
    await click("History");
    await page.getByRole("button", { name: "Compare" }).first().click();
    await expect.poll(() => changedLines("removed")).toEqual(["two"]);
    await page.getByRole("combobox", { name: "From" }).selectOption(revisions[0] as string);
    await expect.poll(() => changedLines("removed")).toEqual(["<b>one</b>"]);
    expect(await changedLines("added")).toEqual(["th⟨U+202E⟩ree"]);
  });

  test("renames a key, and copies a prefix over existing keys only with consent", async () => {
    await dashboard.putAll({ "from/a": "1", "from/old": "2", "to/a": "taken" });
    const dialog = page.getByRole("dialog");
    await openKey("from/old");
    await click("Rename");
    await page.getByLabel("New name").fill(`${root}from/b`);
    await dialog.getByRole("button", { name: "Rename" }).click();
    await page.getByRole("heading", { name: `${root}from/b` }).waitFor();
    expect([await stored("from/old"), await stored("from/b")]).toEqual([undefined, "2"]);

    await page.getByText("2 keys in total").waitFor();
    await click("Copy all");
    await page.getByLabel("New prefix").fill(`${root}to/`);
    await dialog.getByText(`${root}to/a`).waitFor();
    expect(await dialog.getByRole("button", { name: "Copy 2 keys" }).isDisabled()).toBe(true);
    await page.getByLabel("Overwrite 1 existing key").check();
    await click("Copy 2 keys");
    await page.getByText(`Copied 2 keys to ${root}to/`).waitFor();
    expect(await Promise.all(["from/a", "to/a", "to/b"].map(stored))).toEqual(["1", "1", "2"]);
  });

  test("uploads, downloads and replaces a large binary value", async () => {
    const buffer = Buffer.alloc(1_200_000, Buffer.from([0, 255, 13, 10, 128, 7, 1]));
    const folder = await mkdtemp(join(tmpdir(), "portal-upload-"));
    onTestFinished(() => rm(folder, { recursive: true }));
    // Playwright takes seconds to pass a large buffer to the page.
    const choose = async (name: string, buffer: Buffer) => {
      await writeFile(join(folder, name), buffer);
      await page.getByLabel("File", { exact: true }).setInputFiles(join(folder, name));
    };
    const upload = () => page.getByRole("dialog").getByRole("button", { name: "Upload" }).click();
    await visit({ prefix: `${root}files/` });
    await page.getByText("No keys match this prefix").waitFor();
    await click("Upload");
    await choose("a\u202eb.bin", buffer);
    await upload();
    await page.getByRole("heading", { name: "files/a\\xe2\\x80\\xaeb.bin" }).waitFor();
    const [file] = await Promise.all([page.waitForEvent("download"), click("Download")]);
    expect(file.suggestedFilename()).toBe("a_b.bin");
    expect((await readFile(await file.path())).equals(buffer)).toBe(true);

    const size = async () =>
      (await dashboard.client.get(`${root}files/a\u202eb.bin`))?.value.length;
    await click("Replace");
    await choose("small", Buffer.from("small"));
    await upload();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    expect(await size()).toBe(5);
    await page.locator(".toast", { hasText: "Uploaded" }).getByText("Undo").click();
    await expect.poll(size).toBe(buffer.length);
  });

  test("hides the scheduler's keys in the feed until they are asked for", async () => {
    const own = `scheduler-logs/${root}chunk`;
    const feed = page.locator(".feed");
    /** Writes `keys` until the feed lists the last one, because the watch starts asynchronously. */
    const writeUntilListed = (...keys: string[]) =>
      expect
        .poll(async () => {
          for (const key of keys) await dashboard.client.put(key, "x");
          return feed.getByText(keys.at(-1) as string).count();
        })
        .toBeGreaterThan(0);
    await visit({});
    await writeUntilListed(own, `${root}ordinary`);
    expect(await feed.getByText(own).count()).toBe(0);
    await page.getByLabel("Show the scheduler's keys").check();
    await writeUntilListed(own);
    await dashboard.client.delete(own);
  });

  test("masks a worker's secret everywhere until the user asks for it", async () => {
    const key = `${root}vault/db`;
    await dashboard.useAsSecret(key);
    const expectMasked = async (sign: string) => {
      await page.getByText(sign).first().waitFor();
      expect(await page.content()).not.toContain("hunter");
    };
    await dashboard.client.put(key, "hunter1");
    await visit({ prefix: `${root}vault/`, search: "db" });
    await expectMasked("(secret)");
    await expect
      .poll(async () => {
        await dashboard.client.put(key, "hunter2");
        return page.locator(".feed").getByText("(secret)").count();
      })
      .toBeGreaterThan(0);
    await dashboard.client.put(key, "hunter3");
    await openKey("vault/db");
    await expectMasked("This value is hidden");
    await click("History");
    await page.getByRole("button", { name: "Compare" }).first().click();
    await page.locator(".comparison .masked").waitFor();
    await expectMasked("(secret)");

    await click("Show value");
    await expect.poll(() => changedLines("added")).toEqual(["hunter3"]);
    await click("Hide value");
    await expectMasked("(secret)");
  });
});
