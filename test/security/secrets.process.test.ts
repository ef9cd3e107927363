// Checks that a member does not leak secrets. Passwords must not appear in its logs, files or HTTP
// responses, tokens must reach only the client that logged in, and only the owner may read its
// files.
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { connect } from "../support/etcd-client.mjs";
import { portalScript, type Server, startPortal } from "../support/servers.mjs";

const rootPassword = "rOOt-pa55word-7f3a";
const newPassword = "al1ce-n3w-pa55word-19bc";
const wrongPassword = "wr0ng-pa55word-e2d1";
const passwords = [rootPassword, newPassword, wrongPassword];

const folder = mkdtempSync(join(tmpdir(), "portal-secrets-"));
const dataDir = join(folder, "data");
const backup = join(folder, "backup.db");
let server: Server;
let tokens: string[] = [];
let pages = "";

async function post(path: string, body: object, headers: Record<string, string> = {}) {
  const url = `http://${server.endpoint}${path}`;
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  return (await response.json()) as { token?: string; message?: string };
}

beforeAll(async () => {
  server = await startPortal({ dataDir, args: ["--log-level=debug", "--bcrypt-cost=4"] });
  const client = connect(server.endpoint);
  await client.call("userAdd", { name: "root", password: rootPassword });
  await client.call("userGrantRole", { user: "root", role: "root" });
  await client.call("authEnable");
  const login = { name: "root", password: rootPassword };
  const { token } = await client.call<{ token: string }>("authenticate", login);
  const viaJson = await post("/v3/auth/authenticate", login);
  tokens = [token, viaJson.token as string];
  const asRoot = { authorization: token };
  await post("/v3/auth/user/add", { name: "alice", password: "first-pa55" }, asRoot);
  await post("/v3/auth/user/changepw", { name: "alice", password: newPassword }, asRoot);
  await client.call("authenticate", { name: "root", password: wrongPassword }).catch(() => {});
  await post("/v3/auth/authenticate", { name: "root", password: wrongPassword });
  await post("/v3/auth/authenticate", { name: 5, password: wrongPassword });
  await post(`/v3/auth/${wrongPassword}`, { password: wrongPassword });
  const env = {
    ...process.env,
    ETCDCTL_USER: `root:${rootPassword}`,
    PORTAL_DIAL_TIMEOUT: `${patienceMs}ms`,
    PORTAL_USER: `root:${rootPassword}`,
  };
  // Run asynchronously. A blocked event loop would miss the server closing an idle connection and
  // would reuse it.
  await promisify(execFile)(
    portalScript,
    ["snapshot", "save", backup, `--endpoints=${server.endpoint}`],
    {
      env,
    },
  );
  for (const path of ["/metrics", "/debug/vars", "/health", "/version", "/config/local/log"]) {
    const response = await fetch(`http://${server.endpoint}${path}`);
    pages += await response.text();
  }
  client.close();
});

afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
});

function everyFile(path: string): string[] {
  if (!statSync(path).isDirectory()) return [path];
  return [path, ...readdirSync(path).flatMap((name) => everyFile(join(path, name)))];
}

test("the setup obtained tokens and enabled debug logging", () => {
  for (const token of tokens) expect(token).toMatch(/^[a-zA-Z]{16}\.\d+$/);
  expect(server.output).toContain('"log-level":"debug"');
});

test("passwords and tokens do not appear in the debug log", () => {
  for (const secret of [...passwords, ...tokens]) expect(server.output).not.toContain(secret);
});

test("passwords are neither in the data directory nor in a backup", () => {
  const files = [...everyFile(dataDir), backup].filter((path) => statSync(path).isFile());
  expect(files.length).toBeGreaterThan(3);
  for (const file of files) {
    const content = readFileSync(file);
    for (const password of passwords) {
      expect(content.includes(password), `${password} in ${file}`).toBe(false);
      const encoded = Buffer.from(password).toString("base64").replace(/=+$/, "");
      expect(content.includes(encoded), `${password}, encoded, in ${file}`).toBe(false);
    }
  }
});

test("passwords and tokens do not appear in HTTP endpoints, process arguments or the environment", () => {
  const about = ["cmdline", "environ"].map((name) =>
    readFileSync(`/proc/${server.pid}/${name}`, "latin1"),
  );
  for (const text of [pages, ...about]) {
    for (const secret of [...passwords, ...tokens]) expect(text).not.toContain(secret);
  }
});

test("only the owner can access the data directory and a backup", () => {
  expect(statSync(dataDir).mode & 0o777).toBe(0o700);
  expect(statSync(backup).mode & 0o777).toBe(0o600);
  for (const path of everyFile(dataDir)) {
    if (!statSync(path).isDirectory()) continue;
    expect(statSync(path).mode & 0o077, path).toBe(0);
  }
});
