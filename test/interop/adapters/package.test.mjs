// Uses the built package beside the real libraries, as an application does.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { root } from "../../../tools/support.mjs";
import { modules } from "./support.mjs";

const commonJs = `
  const { Portal } = require("portal-kv");
  const { KeyvPortal } = require("portal-kv/keyv");
  const { portalDriver } = require("portal-kv/unstorage");
  const { createSessionStore } = require("portal-kv/express-session");
  const { PortalRateLimitStore } = require("portal-kv/express-rate-limit");
  Portal.start({ memory: true }).then(async (portal) => {
    const { client } = portal;
    console.log(
      await new (require("keyv").Keyv)(new KeyvPortal(client)).set("a", 1, 1000),
      await require("unstorage").createStorage({ driver: portalDriver(client) }).getItem("a"),
      await createSessionStore(require("express-session"), client).length(),
      (await new PortalRateLimitStore(client, "api").increment("a")).totalHits,
    );
    await portal.close();
  });`;

const typeScript = `
  import type { Store as LimitStore } from "express-rate-limit";
  import session from "express-session";
  import { Keyv, type KeyvStoreAdapter } from "keyv";
  import { Keyv as Keyv6 } from "keyv-6";
  import { Client } from "portal-kv";
  import { PortalRateLimitStore } from "portal-kv/express-rate-limit";
  import { createSessionStore } from "portal-kv/express-session";
  import { KeyvPortal } from "portal-kv/keyv";
  import { portalDriver } from "portal-kv/unstorage";
  import type { Driver } from "unstorage";
  declare module "express-session" {
    interface SessionData { user: string }
  }
  const client = new Client();
  const adapter: KeyvStoreAdapter = new KeyvPortal(client.namespace("a/"));
  new Keyv(adapter), new Keyv6(new KeyvPortal(client)), new Keyv6({ store: new KeyvPortal(client) });
  const driver: Driver = portalDriver(client, { ttlMs: 1000 });
  const limits: LimitStore = new PortalRateLimitStore(client, "api");
  const store = createSessionStore(session, client);
  session({ store, secret: "secret" });
  store.all((_error, all) => all?.map(({ id, user }) => id.length + user.length));
  // @ts-expect-error: the sessions are typed, not any
  store.all((_error, all) => all?.[0]?.unknown);
  // @ts-expect-error: the client is the second argument
  createSessionStore(client, session);`;

test("the manual's examples print the documented output", async () => {
  const page = readFileSync(join(root, "docs/store/frameworks.md"), "utf8");
  const program = [...page.matchAll(/^```js\n(.*?)^```$/gms)].map(([, code]) => code).join("\n");
  const documented = [...program.matchAll(/\/\/ -> (.*\n)/g)].map(([, line]) => line);
  expect(await runNode({ "page.mjs": program }, "page.mjs")).toBe(documented.join(""));
  expect(documented.length).toBeGreaterThanOrEqual(4);
});

test("CommonJS can require the adapters, even where it cannot require an ES module", async () => {
  for (const flags of [[], ["--no-experimental-require-module"]])
    expect(await runNode({ "app.cjs": commonJs }, ...flags, "app.cjs")).toBe("true null 0 1\n");
});

test("the adapters' types are assignable to the libraries' types", async () => {
  const compilerOptions = {
    ...{ strict: true, exactOptionalPropertyTypes: true, skipLibCheck: true, noEmit: true },
    ...{ module: "nodenext", target: "es2023", types: ["node"] },
  };
  const config = JSON.stringify({ compilerOptions });
  const files = { "a.mts": typeScript, "b.cts": typeScript, "tsconfig.json": config };
  expect(await runNode(files, join(root, "node_modules/typescript/bin/tsc"))).toBe("");
});

/** Runs Node in a new project that has these files, and resolves to its output or its failure. */
async function runNode(files, ...args) {
  const parent = mkdtempSync(join(tmpdir(), "portal-adapters-"));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
  const cwd = join(parent, "app");
  mkdirSync(join(cwd, "node_modules"), { recursive: true });
  symlinkSync(modules, join(parent, "node_modules"));
  symlinkSync(root, join(cwd, "node_modules/portal-kv"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const env = { ...process.env, SESSION_SECRET: "secret" };
  const {
    stdout,
    stderr,
    code = "",
  } = await promisify(execFile)(process.execPath, args, {
    cwd,
    env,
  }).catch((error) => error);
  return stdout + stderr + code;
}
