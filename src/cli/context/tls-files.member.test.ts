import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import type { FlagName } from "../../store/config/flags/flag-table.ts";
import { buildServerConfig } from "../../store/config/server-config.ts";
import { TestAuthority } from "../../store/config/testing/test-authority.ts";
import { fetchMetrics } from "../../store/proxy/fetch-metrics.ts";
import { startServer } from "../../store/server/start-server.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-cli-tls-"));
function saved(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

const authority = await TestAuthority.create("company");
const { cert, key } = await authority.issue("server");
const flags = new Map<FlagName, string>([
  ["listen-client-urls", "https://127.0.0.1:0"],
  ["cert-file", saved("cert", cert)],
  ["key-file", saved("key", key)],
]);
const { config } = buildServerConfig("portal", flags);
const server = await startServer(config, silentLogger, { memory: true, embedded: true });
afterAll(async () => {
  await server.close();
  rmSync(folder, { recursive: true });
});

const put = (...more: string[]) => run("put", "a", "b", ...more);

async function run(...words: string[]): Promise<string> {
  let said = "";
  const write = (text: string | Uint8Array) => {
    said += Buffer.from(text);
    return true;
  };
  const output = { write, once() {} };
  const io = { env: {}, stdin: (async function* () {})(), stdout: output, stderr: output };
  await runCommandLine([...words, `--endpoints=${server.clientUrls[0]}`], io);
  return said;
}

test("trusts the system's CAs without --cacert", async () => {
  vi.stubEnv("SSL_CERT_FILE", saved("bundle", authority.cert)).stubEnv("NODE_EXTRA_CA_CERTS", "");
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await put("--dial-timeout=1m", "--command-timeout=1m")).toBe("OK\n");
});

test.each([
  [["--insecure-transport=false"], {}],
  [[], { ETCDCTL_INSECURE_TRANSPORT: "false" }],
])("uses TLS for an endpoint without a scheme, given %j and %j", async (flags, env) => {
  vi.stubEnv("SSL_CERT_FILE", saved("bundle", authority.cert)).stubEnv("NODE_EXTRA_CA_CERTS", "");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { host } = new URL(server.clientUrls[0] as string);
  const { io, out, err } = testIo({ env });
  const timeouts = ["--dial-timeout=1m", "--command-timeout=1m"];
  await runCommandLine([...flags, "put", "a", "b", `--endpoints=${host}`, ...timeouts], io);
  expect(out() + err()).toBe("OK\n");
});

test("make-mirror uses TLS for a destination without a scheme if it is asked to", async () => {
  const { host } = new URL(server.clientUrls[0] as string);
  const mirror = () => run("make-mirror", host, "--dest-insecure-transport=false");
  // Only a TLS handshake can find that the certificate is not trusted.
  await expect.poll(mirror).toMatch(/^Error: .*certificate/);
});

test("names the subject of a --cacert that did not sign the server's certificate", async () => {
  const other = saved("other.pem", (await TestAuthority.create("other")).cert);
  await expect.poll(() => put(`--cacert=${other}`)).toMatch(/other\.pem is not .*"CN=other"/);
});

test("with certificates, metrics are fetched over TLS from an endpoint without a scheme", async () => {
  const { host } = new URL(server.clientUrls[0] as string);
  expect(await fetchMetrics(host, { ca: authority.cert }, 60_000)).toContain("has_leader 1");
});

test.each([
  ["--dest", ["make-mirror"]],
  ["--from", ["migrate", "--from"]],
])("errors about a second cluster's TLS files name the %s flags", async (side, command) => {
  const ask = (...more: string[]) => run(...command, server.clientUrls[0] as string, ...more);
  expect(await ask(`${side}-cacert=${saved("empty", "")}`)).toContain(`${side}-cacert: `);
  const swapped = [`${side}-cert=${join(folder, "key")}`, `${side}-key=${join(folder, "cert")}`];
  expect(await ask(...swapped)).toContain(`${side}-cert and ${side}-key are swapped`);
  await expect.poll(() => ask()).toContain(`certificate with ${side}-cacert`);
});
