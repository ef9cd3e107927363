// Tests the dashboard in a real browser, against Portal or the cluster in PORTAL_TEST_ENDPOINTS.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  isStoreShared,
  startTestDashboard,
  type TestDashboard,
} from "../../src/dashboard/testing/dashboard.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import { isLong } from "../support/length.ts";
import { findChromium, TestBrowser } from "./browser.ts";

ignoreStalls();

const chromium = findChromium();
if (!chromium) {
  console.log(
    "Skipping the dashboard's browser tests: Chromium was not found. Install it, or set CHROMIUM to its path.",
  );
}

const pageIds = [
  "cluster",
  "keys",
  "workers",
  "agents",
  "deployments",
  "events",
  "locks",
  "leases",
  "load",
  "users",
  "roles",
  "maintenance",
];

let browser: TestBrowser;
beforeAll(async () => {
  if (chromium) browser = await TestBrowser.start(chromium);
});
afterAll(() => browser?.[Symbol.asyncDispose]());

describe.skipIf(!chromium)("the dashboard's page", { timeout: 900_000 }, () => {
  let dashboard: TestDashboard;
  let address: string;
  let root: string;
  beforeAll(async () => {
    dashboard = await startTestDashboard();
    root = dashboard.prefix;
    address = await dashboard.listen();
  });
  afterAll(async () => {
    await browser.closeWindows();
    await dashboard[Symbol.asyncDispose]();
    expect(browser.violations).toEqual([]);
  });

  const open = (hash: string) => browser.load(`${address}/#/${hash}`);
  const value = async (key: string) => (await dashboard.client.get(key))?.text;

  test("browses to a key, edits it and restores an earlier version", async () => {
    const key = `${root}app/limits`;
    await dashboard.client.put(key, '{"perSecond":100}');
    const page = await open(`keys?prefix=${root}`);
    await page.getByRole("link", { name: /app\// }).first().click();
    await page.getByRole("link", { name: "limits" }).click();
    await expect.poll(() => page.locator("pre").innerText()).toContain('"perSecond": 100');

    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByLabel("Value", { exact: true }).fill('{\n  "perSecond": 250\n}');
    await page.keyboard.press("Control+Enter");
    // The value was on one line, so it is saved on one line.
    await expect.poll(() => value(key)).toBe('{"perSecond":250}');

    await page.getByRole("button", { name: "History" }).click();
    await page.getByRole("button", { name: "Restore" }).click();
    await expect.poll(() => value(key)).toBe('{"perSecond":100}');
    await page.locator(".toast", { hasText: "to revision" }).getByText("Undo").click();
    await expect.poll(() => value(key)).toBe('{"perSecond":250}');
  });

  test("shows concurrent changes and does not overwrite them without confirmation", async () => {
    const key = `${root}shared`;
    await dashboard.client.put(key, "one");
    const page = await open(`keys?prefix=${root}&key=${key}`);
    await expect.poll(() => page.locator("pre").innerText()).toBe("one");
    await dashboard.client.put(key, "two");
    await expect.poll(() => page.locator("pre").innerText()).toBe("two");
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByLabel("Value", { exact: true }).fill("mine");
    await dashboard.client.put(key, "three");
    await page.getByText("This key changed while you were editing it").waitFor();
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("was changed after you loaded it").waitFor();
    expect(await value(key)).toBe("three");
    await page.getByRole("button", { name: "Keep my version" }).click();
    await page.getByRole("button", { name: "Save" }).click();
    await expect.poll(() => value(key)).toBe("mine");
  });

  test("confirms a deletion with the prefix and key count, and can undo it", async () => {
    for (const name of ["a", "b", "c"]) await dashboard.client.put(`${root}gone/${name}`, name);
    const page = await open(`keys?prefix=${root}gone/`);
    await page.getByRole("button", { name: "Delete all" }).click();
    const dialog = page.getByRole("dialog");
    await expect.poll(() => dialog.innerText()).toContain(`${root}gone/`);
    await dialog.getByRole("button", { name: "Delete 3 keys" }).click();
    await expect.poll(() => value(`${root}gone/b`)).toBeUndefined();
    await page.getByText(/^Or run later: portal revert \d+$/).waitFor();
    await page.getByRole("button", { name: "Undo" }).click();
    await expect.poll(() => value(`${root}gone/b`)).toBe("b");
  });

  test("offers no undo for a deletion that found no keys", async () => {
    await dashboard.client.put(`${root}raced/a`, "a");
    const page = await open(`keys?prefix=${root}raced/`);
    await page.route("**/api/key", async (route) => {
      await dashboard.client.delete(`${root}raced/a`);
      await route.continue();
    });
    await page.getByRole("button", { name: "Delete all" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete 1 key" }).click();
    await page.locator(".toast", { hasText: "Deleted 0 keys" }).waitFor();
    expect(await page.getByRole("button", { name: "Undo" }).count()).toBe(0);
  });

  test("centres the dialog that confirms the deletion of a key", async () => {
    const key = `${root}centred`;
    await dashboard.client.put(key, "x");
    const page = await open(`keys?prefix=${root}&key=${key}`);
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    const { x = 0, width = 0 } = (await page.getByRole("dialog").boundingBox()) ?? {};
    expect(x + width / 2).toBe(1280 / 2);
  });

  test("lists changes under a prefix as they happen", async () => {
    const page = await open(`keys?prefix=${root}live/`);
    await page.getByText("Live", { exact: true }).waitFor();
    const beat = setInterval(() => {
      dashboard.client.put(`${root}live/pulse`, "<b>beat</b>").catch(() => {});
    }, 100);
    const first = page.locator(".feed li").first();
    // Values must be rendered as text, never as markup.
    await expect.poll(() => first.innerText()).toContain("<b>beat</b>");
    clearInterval(beat);
  });

  test("can be operated with the keyboard alone", async () => {
    await dashboard.client.put(`${root}board/key-1`, "first");
    await dashboard.client.put(`${root}board/key-2`, "second");
    const page = await open("cluster");
    await page.getByRole("heading", { name: "Cluster" }).waitFor();
    const { keyboard } = page;
    // Send both keys without waiting in between, or the sequence could time out on a slow machine.
    await Promise.all([keyboard.press("g"), keyboard.press("k")]);
    await page.getByRole("heading", { name: "Keys" }).waitFor();
    await keyboard.press("/");
    await keyboard.type(`${root}board/`);
    await page.getByRole("link", { name: "key-2" }).waitFor();
    await keyboard.press("Enter");
    await keyboard.press("j");
    await keyboard.press("Enter");
    await expect.poll(() => page.locator("pre").innerText()).toBe("second");
    await keyboard.press("n");
    await page.getByRole("dialog").waitFor();
    await keyboard.press("End");
    await keyboard.type("key-3");
    await keyboard.press("Tab");
    await keyboard.type("third");
    await keyboard.press("Tab");
    await keyboard.press("Tab");
    await keyboard.press("Enter");
    await expect.poll(() => value(`${root}board/key-3`)).toBe("third");
    await expect.poll(() => page.getByRole("dialog").count()).toBe(0);
    await keyboard.press("?");
    await page.getByRole("heading", { name: "Shortcuts" }).waitFor();
    await keyboard.press("Escape");
    await expect.poll(() => page.getByRole("dialog").count()).toBe(0);
  });

  test("handles a key pressed immediately after a page renders or a dialog closes", async () => {
    // Presses the key in a microtask after the DOM changes, before the next frame is painted.
    const pressOnce = (when: string) => `{
      const observer = new MutationObserver(() => {
        if (!(${when})) return;
        observer.disconnect();
        document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "?", bubbles: true }));
      });
      observer.observe(document, { childList: true, subtree: true });
    }`;
    const page = await browser.open(`${address}/#/cluster`);
    await page.addInitScript({ content: pressOnce(`document.querySelector("h1")`) });
    await page.reload();
    const help = page.getByRole("heading", { name: "Shortcuts" });
    await help.waitFor();
    await page.keyboard.press("Escape");
    await expect.poll(() => page.getByRole("dialog").count()).toBe(0);

    await page.goto(`${address}/#/keys`);
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByLabel("Key", { exact: true }).fill(`${root}quick`);
    await page.evaluate(pressOnce(`!document.querySelector("dialog")`));
    await page.getByRole("button", { name: "Create" }).click();
    await expect.poll(() => page.url()).toContain("quick");
    await page.getByText(`Created ${root}quick`).waitFor();
    await help.waitFor();
    // The help dialog must stay open while the page renders the new key.
    await setTimeout(300);
    expect(await help.count()).toBe(1);
    await page.context().close();
  });

  test("keeps characters that are typed while the key list navigates", async () => {
    const page = await open("keys");
    const field = page.getByLabel("Key prefix");
    await field.waitFor();
    // The script is a string because the tests are compiled without DOM types.
    await page.evaluate(`{
      const { replaceState } = history;
      history.replaceState = (...place) => {
        history.replaceState = replaceState;
        history.replaceState(...place);
        const search = document.querySelector("[data-search]");
        search.value += "b";
        search.dispatchEvent(new Event("input", { bubbles: true }));
      };
    }`);
    await field.fill("a");
    await expect.poll(() => page.url()).toContain("prefix=ab");
    expect(await field.inputValue()).toBe("ab");
  });

  test("fits a phone screen and passes accessibility checks in both themes", async () => {
    await dashboard.client.put(`${root}phone/${"a-long-name-".repeat(12)}`, "x".repeat(500));
    const axe = createRequire(import.meta.url).resolve("axe-core/axe.min.js");
    for (const colorScheme of ["dark", "light"] as const) {
      const page = await open("cluster");
      await page.setViewportSize({ width: 360, height: 700 });
      await page.emulateMedia({ colorScheme });
      // The content security policy forbids external scripts, so axe is injected through the debugger.
      await page.evaluate(`(() => { ${readFileSync(axe, "utf8")} })()`);
      const ids = colorScheme === "light" || isLong ? pageIds : ["cluster"];
      for (const place of [...ids, `keys?prefix=${root}phone/`]) {
        await page.goto(new URL(`#/${place}`, page.url()).href);
        await page.locator("h1").waitFor();
        await page.waitForLoadState("load");
        // The placeholder fades in, so its contrast depends on the moment of the check.
        await expect.poll(() => page.locator(".loading").count()).toBe(0);
        const overflow = await page.evaluate("document.documentElement.scrollWidth - innerWidth");
        expect([place, overflow]).toEqual([place, 0]);
        expect([place, await accessibilityViolations(page, colorScheme)]).toEqual([place, []]);
      }
      const ground = await page.evaluate(
        "getComputedStyle(document.documentElement).backgroundColor",
      );
      expect(ground).toBe(colorScheme === "light" ? "rgb(245, 246, 248)" : "rgb(16, 19, 23)");
    }
  });

  test("shows one banner on every page while the data is stale, and then removes it", async () => {
    const page = await open("workers");
    const json = { code: "unavailable", message: "timed out" };
    await page.route(/\/api\/cluster/, (route) => route.fulfill({ status: 503, json }));
    const banner = /^The data has been stale since .*\d\d:\d\d.* The store is unavailable/;
    for (const name of ["Workers", "Cluster"]) {
      await page.getByRole("link", { name, exact: true }).click();
      await page.getByRole("heading", { name, exact: true }).waitFor();
      await expect
        .poll(() => page.getByRole("alert").allInnerTexts())
        .toEqual([expect.stringMatching(banner)]);
    }
    await page.unrouteAll({ behavior: "wait" });
    await expect.poll(() => page.getByRole("alert").count()).toBe(0);
  });

  test("dates the banner by the time at which each page was last current", async () => {
    const page = await open("locks");
    const visit = async (name: string) => {
      await page.getByRole("link", { name, exact: true }).click();
      await page.getByRole("heading", { name, exact: true }).waitFor();
      await expect.poll(() => page.locator(".loading").count()).toBe(0);
    };
    const history = page.waitForResponse(/cluster\/history/);
    for (const name of ["Workers", "Leases", "Cluster"]) await visit(name);
    await (await history).finished();
    await page.evaluate("Date.now = () => new Date(2099, 5, 1).getTime(); 0");
    for (const _ of [1, 2]) await page.waitForResponse(/quorum/);
    await page.route(/\/(api|manage)\//, (route) => route.abort());
    const isRecent = async () => (await page.locator(".stale-banner").innerText()).includes("2099");
    for (const name of ["Workers", "Cluster", "Leases", "Cluster"]) {
      await visit(name);
      await page.waitForEvent("requestfailed", (request) => request.url().endsWith("quorum"));
      await expect.poll(isRecent).toBe(name === "Cluster");
    }
    await page.unrouteAll({ behavior: "wait" });
  });

  test("keeps an edited value across pages, and still detects a concurrent change", async () => {
    const key = `${root}kept`;
    await dashboard.client.put(key, "a\r\nb\nc");
    const page = await open(`keys?key=${key}`);
    const editor = page.getByLabel("Value", { exact: true });
    await page.getByRole("button", { name: "Edit" }).click();
    await editor.press("1");
    await page.getByText("Not saved yet").waitFor();
    await refuseToDiscard(page, () => editor.press("Escape"));
    await refuseToDiscard(page, () => page.evaluate("location.reload()"));
    await page.getByRole("link", { name: "Locks" }).click();
    await editor.waitFor({ state: "detached" });
    await dashboard.client.put(key, "theirs");
    await page.goBack();
    await page.getByRole("button", { name: "Keep my version" }).click();
    await editor.press("Control+Enter");
    await expect.poll(() => value(key)).toBe("1a\r\nb\nc");
    await page.getByText("Not saved yet").waitFor({ state: "detached" });
  });

  test("asks before it discards a new worker or an edited specification", async () => {
    const name = `edited-${root.slice(5, -1)}`;
    const page = await open("workers");
    await page.getByRole("button", { name: "New worker" }).click();
    await page.getByLabel("Name", { exact: true }).fill(name);
    await page.getByLabel("Command").fill("true");
    await refuseToDiscard(page, () => page.keyboard.press("Escape"));
    await refuseToDiscard(page, () => page.mouse.click(1, 1));
    await page.getByRole("button", { name: "Create", exact: true }).click();
    await page.getByRole("link", { name: "Specification" }).click();
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByLabel("Specification").fill("mine");
    const leave = () => page.getByRole("link", { name: "Locks" }).click();
    for (const action of [() => page.evaluate("history.back()"), leave]) {
      await refuseToDiscard(page, action);
      await expect.poll(() => page.evaluate("location.hash")).toContain("tab=specification");
    }
    await dashboard.request("DELETE", `/manage/workers/${name}`);
    await page.getByText("This worker has been deleted").waitFor();
    expect(await page.getByLabel("Specification").inputValue()).toBe("mine");
    page.once("dialog", (dialog) => void dialog.accept());
    await leave();
    await page.getByRole("heading", { name: "Locks", level: 1 }).waitFor();
  });

  test("creates a worker and explains why it is not running", async () => {
    const name = `demo-${root.slice(5, -1)}`;
    const page = await open("workers");
    await page.getByRole("button", { name: "New worker" }).click();
    await page.getByLabel("Name", { exact: true }).fill(name);
    await page.getByLabel("Command").fill("node server.js");
    await page.getByRole("button", { name: "Create", exact: true }).click();
    await page.getByRole("heading", { name }).waitFor();
    await page.getByText("No agent is registered").first().waitFor();
    await page.getByRole("button", { name: "Scale up" }).click();
    await page.getByText("0 of 2 ready").waitFor();
    await page.locator(".toast", { hasText: "from 1 to 2" }).getByText("Undo").click();
    await page.getByText("0 of 1 ready").waitFor();
    await page.getByRole("button", { name: "Delete" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await page.getByText("This worker has been deleted").waitFor();
  });
});

test.skipIf(!chromium || isStoreShared)(
  "signs users in and out and shows only what they may access",
  { timeout: 900_000 },
  async () => {
    await using dashboard = await startTestDashboard();
    const { auth } = dashboard.client;
    await auth.userAdd("root", { password: "secret" });
    await auth.userGrantRole("root", "root");
    await auth.userAdd("guest", { password: "open" });
    await auth.roleAdd("reader");
    await auth.roleGrantPermission("reader", "read", { prefix: "public/" });
    await auth.userGrantRole("guest", "reader");
    await dashboard.client.put("public/word", "hello");
    await auth.enable();
    const address = await dashboard.listen();
    const page = await browser.open(address);
    const signIn = async (password: string, name = "root") => {
      await page.getByLabel("Name").fill(name);
      await page.getByLabel("Password").fill(password);
      await page.getByRole("button", { name: "Sign in" }).click();
    };
    await signIn("wrong");
    await page.getByText("Incorrect user name or password").waitFor();
    await signIn("secret");
    await page.getByText("1 member").waitFor();
    await page.reload();
    await page.getByText("1 member").waitFor();
    await page.getByRole("link", { name: "Workers" }).click();
    await page.getByRole("button", { name: "New worker" }).click();
    // Unsaved text outlasts the session.
    await page.getByLabel("Command").fill("mine");
    await page.context().clearCookies();
    await page.getByLabel("Password").fill("secret");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByLabel("Password").waitFor({ state: "detached" });
    expect(await page.getByLabel("Command").inputValue()).toBe("mine");
    page.once("dialog", (dialog) => void dialog.accept());
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByText("Sign in with a user").waitFor();

    await signIn("open", "guest");
    await page.getByText("You do not have permission to view the scheduler").waitFor();
    const changes = page.getByRole("button", { name: /^(New|Edit|Delete)/ });
    expect(await changes.count()).toBe(0);
    await page.getByRole("link", { name: "Keys", exact: true }).click();
    await page.getByText("You can read keys with these prefixes").waitFor();
    await page.getByText("Live changes").waitFor({ state: "detached" });
    expect(await page.locator(".notice").count()).toBe(0);
    // A search of all keys is refused, which must not look like a search without matches.
    await page.getByLabel("Search keys and values").fill("wor");
    await page.getByText("You do not have permission to do this").waitFor();
    expect(await page.getByText(/Nothing matches|0 matches/).count()).toBe(0);
    await page.getByRole("link", { name: "public/" }).click();
    await page.getByRole("link", { name: "word" }).click();
    await page.locator("pre", { hasText: "hello" }).waitFor();
    expect(await changes.count()).toBe(0);
    expect(browser.violations).toEqual([]);
  },
);

/** Expects `action` to ask whether unsaved text may be discarded, and answers no. */
async function refuseToDiscard(page: Page, action: () => Promise<unknown>): Promise<void> {
  await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog.dismiss()), action()]);
}

/** Runs axe and returns each accessibility violation with the first element that has it. */
async function accessibilityViolations(page: Page, scheme: "light" | "dark"): Promise<string[]> {
  // The dark theme differs only in colour, so only its contrast is checked.
  const runOnly = scheme === "dark" ? { runOnly: ["color-contrast"] } : {};
  const options = { resultTypes: ["violations"], ...runOnly };
  const source = `axe.run(${JSON.stringify(options)})`;
  const { violations } = (await page.evaluate(source)) as AxeResult;
  return violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`);
}

interface AxeResult {
  readonly violations: readonly {
    readonly id: string;
    readonly nodes: readonly { readonly html: string; readonly failureSummary: string }[];
  }[];
}
