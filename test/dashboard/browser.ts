// Launches Chromium for the dashboard's browser tests, from CHROMIUM or the PATH. Every page is
// monitored for script errors and for requests to other origins.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { patienceMs } from "../../src/base/testing/patience.ts";

/** These flags stop Chromium from checking for updates and contacting Google's servers. */
const offlineFlags = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];
/** Chromium honours only the last `--disable-features`, so this list repeats Playwright's. */
const disabledFeatures = [
  // Every window would load these two pages, which takes a second of CPU time.
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
  // These contact other servers.
  "AimEnabled",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PreconnectToSearch",
  // These interfere with automation.
  "AvoidCorsURLLoaderRestartOnRedirect",
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "PaintHolding",
  "SuppressFullscreenFromUnfocusedView",
  "ThirdPartyStoragePartitioning",
];
/**
 * A script that extends long timers. On a busy machine, a toast could otherwise expire before the
 * test clicks its Undo button.
 */
const extendToastsScript = `{
  const set = setTimeout;
  globalThis.setTimeout = (call, ms, ...rest) => set(call, ms >= 8000 ? ${patienceMs} : ms, ...rest);
}`;
const executableNames = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

/** Returns the path of Chromium, or undefined if it is not installed. */
export function findChromium(): string | undefined {
  if (process.env.CHROMIUM) return process.env.CHROMIUM;
  const folders = (process.env.PATH ?? "").split(delimiter);
  return executableNames
    .flatMap((name) => folders.map((folder) => join(folder, name)))
    .find((path) => existsSync(path));
}

export class TestBrowser implements AsyncDisposable {
  readonly #browser: Browser;
  /** The errors and cross-origin requests seen on any page. Tests expect this to be empty. */
  readonly violations: string[] = [];

  private constructor(browser: Browser) {
    this.#browser = browser;
  }

  static async start(executablePath: string): Promise<TestBrowser> {
    const args = [...offlineFlags, `--disable-features=${disabledFeatures}`];
    return new TestBrowser(await chromium.launch({ executablePath, args, timeout: patienceMs }));
  }

  async open(address: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({
      viewport: { width: 1280, height: 800 },
      ...options,
    });
    await context.addInitScript({ content: extendToastsScript });
    const page = await context.newPage();
    page.setDefaultTimeout(patienceMs);
    const { origin } = new URL(address);
    page.on("pageerror", (error) => this.violations.push(`error: ${error.stack}`));
    page.on("console", (message) => {
      // The browser logs every unsuccessful response as a console error. Those are expected.
      const isReply = message.text().startsWith("Failed to load resource");
      if (message.type() === "error" && !isReply)
        this.violations.push(`console: ${message.text()}`);
    });
    page.on("request", (request) => {
      const url = request.url();
      if (!url.startsWith(origin) && !url.startsWith("data:"))
        this.violations.push(`cross-origin request: ${url}`);
    });
    await page.goto(address);
    return page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
  }
}
