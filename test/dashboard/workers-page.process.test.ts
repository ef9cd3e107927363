// Tests the worker pages in a real browser, with a real agent.

import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePorts } from "../support/free-ports.mjs";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";
import { findChromium, TestBrowser } from "./browser.ts";

const chromium = findChromium();
/** A script that returns the width that overflows the page and each table. */
const hidden = `[...document.querySelectorAll("html, .table-box")].map((box) => box.scrollWidth - box.clientWidth)`;

// This suite starts its own store, so running it for an external cluster would add nothing.
const isSkipped = !chromium || process.env.PORTAL_TEST_ENDPOINTS !== undefined;

describe.skipIf(isSkipped)("the workers' pages", { timeout: 900_000 }, () => {
  const long = "a".repeat(60);
  let scheduler: Scheduler;
  let browser: TestBrowser;
  const create = (name: string, shell: string, more: object) =>
    scheduler.call("POST", "/manage/create", { name, run: { shell }, ...more });
  const open = (hash: string) => browser.load(`${scheduler.transfers[0]?.url}/#/${hash}`);
  beforeAll(async () => {
    scheduler = await startSmallScheduler();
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
      await expect.poll(() => page.evaluate(hidden)).toEqual([0, 0]);
    }
    await page.evaluate("{ const { now } = Date; Date.now = () => now() + 3_600_000; }");
    await expect.poll(() => reason.innerText()).toContain("restarting now");
    await page.getByRole("link", { name: "job", exact: true }).click();
    await page.getByRole("cell", { name: "succeeded" }).waitFor();
  });

  test("names the secrets that a rollback would restore", async () => {
    await create("keyed", "true", { count: 0, secrets: { API_KEY: "secrets/leaked" } });
    await scheduler.portal("worker", "set", "keyed", "--secret", "API_KEY=secrets/fresh");
    const page = await open("workers/keyed?tab=history");
    await page.getByRole("button", { name: "Roll back to this generation" }).click();
    expect(await page.getByRole("dialog").innerText()).toContain("the secrets API_KEY");
  });

  test("shows an app's processes, whose pages offer no edit", async () => {
    await create("store", "exec sleep 1000", {
      update: { healthyMs: 0 },
      processes: { mailer: { run: { shell: "echo sent; exec sleep 1000" } } },
    });
    const page = await open("workers/store");
    await page.getByRole("link", { name: "store.mailer" }).click();
    await page.getByRole("link", { name: "Specification" }).click();
    await page.getByText("These settings come from the app store").waitFor();
    expect(await page.getByRole("button", { name: /^(Edit|Delete)$/ }).count()).toBe(0);
    await page.getByRole("link", { name: "store", exact: true }).click();
    await page.getByRole("link", { name: "All processes" }).click();
    await expect.poll(() => page.getByRole("log").innerText()).toMatch(/store\.mailer\/0\s+sent/);
  });

  test("shows when a trial restore last succeeded, as `portal status` does", async () => {
    await create("bakery", "true", { count: 0, processes: {} });
    const trial = { at: Date.now() - 3 * 3_600_000, workers: [], hasStore: true };
    const record = JSON.stringify({ startedAt: Date.now(), succeededAt: Date.now(), trial });
    await scheduler.portal("put", "scheduler/backups/agent-1", record);
    for (const hash of ["workers/bakery", "agents/agent-1"]) {
      const page = await open(hash);
      await expect
        .poll(() => page.locator("main").innerText())
        .toMatch(/trial restore\s+succeeded 3/i);
    }
    expect(await scheduler.portal("status", "bakery")).toMatch(
      /restore +last trial.* succeeded 3 h/,
    );
    expect(await scheduler.portal("status", "--all")).toContain("RESTORE TESTED");
    const json = JSON.parse(await scheduler.portal("status", "bakery", "-w", "json"));
    expect(json.restoreTestedAt).toBe(trial.at);
    await scheduler.portal("del", "scheduler/backups/agent-1");
  });

  test("plots a site's traffic, and links to its failed requests, which it shows as text", async () => {
    const [port] = await freePorts(1);
    const server = `http.createServer((request, reply) => request.url === "/" ? reply.end() : request.socket.destroy()).on("clientError", (_, socket) => socket.destroy()).listen(process.env.PORT, "127.0.0.1")`;
    await scheduler.portal(
      "worker",
      "create",
      "kiosk",
      "--port",
      `${port}`,
      "--site",
      "--",
      "node",
      "-e",
      server,
    );
    await scheduler.running("kiosk");
    const visit = async (path: string) => {
      const [response] = await once(get({ host: "127.0.0.1", port, path }), "response");
      return response.resume().statusCode;
    };
    await expect.poll(() => visit("/")).toBe(200);
    expect(await visit("/<b>\x9b")).toBe(502);
    await expect
      .poll(() => scheduler.portal("status", "kiosk"), { interval: 250 })
      .toMatch(/errors +1 /);
    const page = await open("workers/kiosk");
    await page.getByText("Failed requests").waitFor();
    await page.getByRole("link", { name: "1 failed" }).click();
    const shown = () => page.getByRole("log").textContent();
    await expect.poll(shown).toMatch(/^requests@agent-1.* GET \/<b>\\x9b 502 .*failed: .*\n$/);
    await page.getByRole("searchbox").fill("");
    await expect.poll(shown).toContain("GET / 200");
  });

  test("runs a schedule now", async () => {
    await create("yearly", "true", { kind: "job", schedule: { cron: "@yearly" } });
    const page = await open("workers/yearly");
    await page.getByRole("button", { name: "Run now" }).click();
    await page.getByRole("cell", { name: "succeeded" }).waitFor();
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
    await page.getByLabel("Timestamps").check();
    await expect.poll(shown).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z needle\n$/);
  });

  test("shows the address, ports and releases, and restarts one instance", async () => {
    const [port] = await freePorts(1);
    const flags = ["-n", "2", "--port", `${port}`, "update.healthyMs=0"];
    await scheduler.portal(
      "worker",
      "deploy",
      "web",
      "examples/app",
      ...flags,
      "--",
      "node",
      "server.js",
    );
    const { spec, instances } = await scheduler.running("web");
    const release = spec.artifact?.sha256.slice(0, 12);
    const page = await open("workers/web");
    await expect
      .poll(() => page.locator(".worker-facts").innerText())
      .toContain(`127.0.0.1:${port} on agent-1`);
    const row = await page.locator("tbody tr").first().innerText();
    expect(row).toMatch(new RegExp(`${release}.*http ${instances[0]?.ports?.http}`, "s"));
    for (const width of [390, 1024]) {
      await page.setViewportSize({ width, height: 800 });
      await expect.poll(() => page.evaluate(hidden)).toEqual([0, 0]);
    }
    await page.getByRole("button", { name: "Restart web/1" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Restart" }).click();
    const after = await scheduler.running(
      "web",
      (now) => now.instances[1]?.pid !== instances[1]?.pid,
    );
    expect([after.generation, after.instances[0]?.pid]).toEqual([1, instances[0]?.pid]);
    await page.getByRole("link", { name: "History" }).click();
    await expect
      .poll(() => page.locator(".generations").innerText())
      .toMatch(new RegExp(`${release} (commit \\w{7}.*)?created`));
  });

  test("shows both versions during an update, and rolls it back", async () => {
    await create("shop", "exec sleep 1000", {
      count: 3,
      update: { order: "start-first", healthyMs: 0 },
    });
    await scheduler.running("shop", ({ deployment }) => deployment?.state === "succeeded");
    await scheduler.portal("worker", "set", "shop", "update.healthyMs=4m", "--no-wait");
    const page = await open("workers/shop");
    const rollout = page.getByRole("region", { name: "Update in progress" });
    await expect
      .poll(() => rollout.innerText())
      .toMatch(/generation 2.*1 of 3 ready.*generation 1.*3 ready/s);
    expect(await page.locator("main").innerText()).toContain("1 new, 3 old ready");
    await rollout.getByRole("button", { name: "Roll back" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Roll back" }).click();
    await rollout.waitFor({ state: "detached" });
    expect((await scheduler.running("shop")).spec.update.healthyMs).toBe(0);
  });
});
