// Tests the worker pages in a real browser, with a real agent.

import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Scheduler, startScheduler } from "../support/scheduler.mjs";
import { findChromium, TestBrowser } from "./browser.ts";

const chromium = findChromium();

// This suite starts its own store, so running it for an external cluster would add nothing.
const isSkipped = !chromium || process.env.PORTAL_TEST_ENDPOINTS !== undefined;

describe.skipIf(isSkipped)("the workers' pages", { timeout: 900_000 }, () => {
  const long = "a".repeat(60);
  let scheduler: Scheduler;
  let browser: TestBrowser;
  const create = (name: string, shell: string, more: object) =>
    scheduler.call("POST", "/manage/create", { name, run: { shell }, ...more });
  const open = (hash: string) => browser.open(`${scheduler.transfers[0]?.url}/#/${hash}`);
  beforeAll(async () => {
    scheduler = await startScheduler({
      kinds: ["portal"],
      agents: 1,
      transfers: 1,
      leaseTtlMs: 300_000,
    });
    const lines = "echo needle; seq 1000; printf '10%%\\r100%%\\n'; echo alas >&2; exec sleep 1000";
    await create(long, lines, { logs: { stderrApart: true } });
    await create("job", "true", { kind: "job" });
    const pause = { minDelayMs: 1_800_000, maxDelayMs: 1_800_000 };
    await create("zeal", "echo '<b>last words'; exit 3", { restart: pause });
    browser = await TestBrowser.start(chromium as string);
  });
  afterAll(async () => {
    await browser[Symbol.asyncDispose]();
    await scheduler.stop();
    expect(browser.violations).toEqual([]);
  });

  test("lists unhealthy workers first with their last output and a countdown, and fits long names", async () => {
    const page = await open("workers");
    const reason = page.locator("tbody tr").nth(1);
    await expect
      .poll(() => reason.innerText())
      .toMatch(/exited with code 3.*in [23]\d.min.*<b>last words/s);
    for (const width of [1024, 390]) {
      await page.setViewportSize({ width, height: 800 });
      const hidden = `[...document.querySelectorAll("html, .table-box")].map((box) => box.scrollWidth - box.clientWidth)`;
      await expect.poll(() => page.evaluate(hidden)).toEqual([0, 0]);
    }
    await page.evaluate("{ const { now } = Date; Date.now = () => now() + 3_600_000; }");
    await expect.poll(() => reason.innerText()).toContain("restarting now");
    await page.getByRole("link", { name: "job", exact: true }).click();
    await page.getByRole("cell", { name: "succeeded" }).waitFor();
    await page.context().close();
  });

  test("filters a log by stream, searches beyond the visible lines and downloads all of it", async () => {
    await scheduler.running(long);
    const page = await open(`workers/${long}?tab=logs&stream=stderr`);
    const shown = () => page.getByRole("log").textContent();
    await expect.poll(shown).toBe("alas\n");
    await page.getByRole("button", { name: "Scale up" }).click();
    await expect.poll(shown).toMatch(/alas.*alas/s);
    await page.getByRole("combobox").selectOption("0");
    await page.getByRole("button", { name: "stdout" }).click();
    await expect.poll(shown).toMatch(/^5\d\d\n.*\n1000\n100%\n$/s);
    await page.getByRole("searchbox").fill("NEEDLE");
    await expect.poll(shown).toBe("needle\n");
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByText("Download").click(),
    ]);
    expect(await text(await download.createReadStream())).toMatch(/^needle\n1\n.*\n1000\n/s);
    await page.context().close();
  });
});
