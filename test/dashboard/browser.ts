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
  // Every window would start a second renderer, which no test uses.
  "SpareRendererForSitePerProcess",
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
const viewport = { width: 1280, height: 800 };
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
  #sharedPage: Page | undefined;
  #loads = 0;

  private constructor(browser: Browser) {
    this.#browser = browser;
  }

  static async start(executablePath: string): Promise<TestBrowser> {
    const args = [...offlineFlags, `--disable-features=${disabledFeatures}`];
    return new TestBrowser(await chromium.launch({ executablePath, args, timeout: patienceMs }));
  }

  /**
   * Loads a new document into a window that all calls share, which costs a fraction of a new window.
   * The addresses must have one origin. Cookies and storage carry over.
   */
  async load(address: string): Promise<Page> {
    // An address that differs only in its fragment would keep the document.
    const { href } = Object.assign(new URL(address), { search: `${this.#loads++}` });
    await this.#sharedPage?.setViewportSize(viewport);
    await this.#sharedPage?.goto(href);
    this.#sharedPage ??= await this.open(href);
    return this.#sharedPage;
  }

  /** Opens a window with its own cookies and storage. */
  async open(address: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({
      viewport,
      // Each frame of a transition is painted in software.
      reducedMotion: "reduce",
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

  async closeWindows(): Promise<void> {
    this.#sharedPage = undefined;
    await Promise.all(this.#browser.contexts().map((context) => context.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
  }
}
