// Tests the load page in a real browser.

import { expect, test } from "vitest";
import { startTestDashboard } from "../../src/dashboard/testing/dashboard.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import { findChromium, TestBrowser } from "./browser.ts";

ignoreStalls();

const chromium = findChromium();
const prefix = "<img src=x onerror=alert(1)>/";

test.skipIf(!chromium || process.env.PORTAL_TEST_ENDPOINTS)(
  "shows an administrator all callers, and the next user only their own",
  { timeout: 900_000 },
  async () => {
    await using dashboard = await startTestDashboard();
    const { auth } = dashboard.client;
    for (const user of ["root", "guest"]) await auth.userAdd(user, { password: "secret" });
    await auth.userGrantRole("root", "root");
    await auth.enable();
    await using root = dashboard.client.as(await auth.authenticate("root", "secret"));
    // An open watch stays in the report however long the browser takes.
    const { revision } = await root.put(`${prefix}a`, "x");
    await root.watch(`${prefix}a`, { startRevision: revision })[Symbol.asyncIterator]().next();

    await using browser = await TestBrowser.start(chromium as string);
    const page = await browser.open(`${await dashboard.listen()}/#/load`);
    const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
    const region = (name: string) => page.getByRole("region", { name });
    const signIn = async (name: string) => {
      await page.getByLabel("Name", { exact: true }).fill(name);
      await page.getByLabel("Password", { exact: true }).fill("secret");
      await click("Sign in");
    };
    await signIn("root");
    await click("Watches");
    await region("Callers").getByRole("row", { name: "root@" }).getByText(prefix).waitFor();
    await region("Prefixes").getByRole("link", { name: prefix }).waitFor();
    await region("Plots").getByText(prefix).first().waitFor();
    expect(await page.locator("main img").count()).toBe(0);
    expect((await dashboard.request("GET", "/api/load")).status).toBe(401);

    await click("Sign out");
    await signIn("guest");
    await page.getByText("You see only your own calls").waitFor();
    expect(await page.locator("main").textContent()).not.toMatch(/root@|onerror/);
    expect(browser.violations).toEqual([]);
  },
);
