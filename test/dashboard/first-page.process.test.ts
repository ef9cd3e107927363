// A smoke test for every `npm test` run, which checks that a real browser renders the cluster page.
import { expect, test } from "vitest";
import { startTestDashboard } from "../../src/dashboard/testing/dashboard.ts";
import { findChromium, TestBrowser } from "./browser.ts";

const chromium = findChromium();

test.skipIf(!chromium)("the first page shows the cluster", async () => {
  await using dashboard = await startTestDashboard();
  await using browser = await TestBrowser.start(chromium as string);
  const page = await browser.open(await dashboard.listen());
  await page.getByRole("heading", { name: "Cluster" }).waitFor();
  await page
    .getByText(/\d members?/)
    .first()
    .waitFor();
  expect(browser.violations).toEqual([]);
});
