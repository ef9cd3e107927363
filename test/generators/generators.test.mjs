// Creates a project of each kind that `portal init` knows, deploys the file that the command writes
// without an edit, and fetches the pages through Caddy.
import { execFile } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { writeTree } from "../../src/io/archive/testing/archives.ts";
import { needPackages } from "../../tools/debian-packages.mjs";
import { get } from "../interop/front-door/testbed.mjs";
import { installed } from "../platforms/downloads.mjs";
import { startCluster } from "../support/cluster.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { removeFolder } from "../support/remove-folder.ts";
import { mainScript, spawnServer } from "../support/servers.mjs";
import { samples } from "./samples.mjs";

const timeout = 15 * 60_000;
const portal = `"${process.execPath}" "${mainScript}"`;

/** Turns off prompts, telemetry, update checks and downloads of interpreters. Builds inherit them. */
const quiet = {
  CI: "1",
  DO_NOT_TRACK: "1",
  ASTRO_TELEMETRY_DISABLED: "1",
  ASTRO_DISABLE_UPDATE_CHECK: "true",
  NEXT_TELEMETRY_DISABLED: "1",
  NUXT_TELEMETRY_DISABLED: "1",
  GOTOOLCHAIN: "local",
  PIP_DISABLE_PIP_VERSION_CHECK: "1",
  UV_PYTHON_DOWNLOADS: "never",
  YARN_DISABLE_SELF_UPDATE_CHECK: "true",
  npm_config_audit: "false",
  npm_config_fund: "false",
  npm_config_update_notifier: "false",
  npm_config_yes: "true",
  pnpm_config_update_notifier: "false",
};

let root;
let cluster;
let agent;
let env;
let port;

beforeAll(async () => {
  needPackages({ caddy: "caddy", "python3-venv": "/usr/share/python-wheels" });
  const tools = installed(["node@24.24.0", "pnpm@12.31.0", "yarn@1.22.22"]);
  root = mkdtempSync(join(tmpdir(), "portal-generators-"));
  // Under root, Caddy runs as another user.
  chmodSync(root, 0o755);
  cluster = await startCluster({ kinds: ["portal"], hasProxies: false });
  // The tools in this repository's node_modules would hide a package that a build has not installed.
  const system = process.env.PATH.split(":").filter((path) => !path.includes("node_modules"));
  env = {
    ...process.env,
    ...quiet,
    // Vitest sets these, and the frameworks would obey them.
    ...{ NODE_ENV: undefined, TEST: undefined, VITEST: undefined, BASE_URL: undefined },
    PATH: [join(tools, ".bin"), ...system].join(":"),
    PORTAL_ENDPOINTS: cluster.endpoints.join(),
    YARN_REGISTRY: (await shell("npm config get registry", root)).trim(),
  };
  const [httpPort, httpsPort] = await freePorts(2);
  port = httpPort;
  const door = [`--http-port=127.0.0.1:${httpPort}`, `--https-port=127.0.0.1:${httpsPort}`];
  const flags = [`--data-dir=${join(root, "agent")}`, "--lease-ttl=2m", "--stop-workers", ...door];
  agent = spawnServer({ command: [process.execPath, mainScript, "agent", ...flags], env });
  await vi.waitFor(() => expect(agent.output).toContain("registered as"), patience);
}, timeout);

afterAll(async () => {
  await agent?.terminate(20_000);
  await cluster?.stop();
  if (root) await removeFolder(root);
}, timeout);

test.for(Object.entries(samples))("the project %s", { timeout }, async ([name, project]) => {
  const { create = ":", files = {}, pages, privatePaths = [], missingStatus = 404 } = project;
  const directory = join(root, `my-${name}`);
  const headers = { host: `${name}.localhost`, accept: "text/html" };
  const visit = (path) => get(http, { port, path, headers });
  mkdirSync(directory);
  await shell(create, directory);
  writeTree(directory, files);

  const advice = await shell(`${portal} init --domain http://${headers.host}`, directory);
  if (project.missingStep) {
    expect(advice).toMatch(project.missingStep);
    await expect(shell(`${portal} deploy`, directory)).rejects.toThrow(/portal.yaml:.*processes/);
    return;
  }
  await shell(`${portal} deploy`, directory);
  for (const [path, text] of Object.entries(pages))
    expect(await visit(path)).toMatchObject({ status: 200, body: expect.stringMatching(text) });
  for (const [, script] of (await visit("/")).body.matchAll(/"\.?(\/[\w./-]+\.js)"/g))
    expect((await visit(script)).headers["content-type"], script).toContain("javascript");
  expect((await visit("/no/such/page")).status).toBe(missingStatus);
  for (const path of privatePaths) expect((await visit(path)).status, path).toBe(404);
  await shell(`${portal} stop`, directory);
});

/** Resolves to the script's standard output, and rejects with all of its output. */
async function shell(script, cwd) {
  const running = promisify(execFile)("sh", ["-ec", script], { cwd, env, timeout });
  running.child.stdin.end();
  const { stdout } = await running.catch((error) => {
    throw new Error(`${error.message}\n${error.stdout}`);
  });
  return stdout;
}
