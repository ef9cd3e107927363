// Follows real certificates from their files to the log, the metrics and `cluster health`.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { createLogger } from "../../../base/log/logger.ts";
import type { FlagName } from "../../../store/config/flags/flag-table.ts";
import { buildServerConfig } from "../../../store/config/server-config.ts";
import { TestAuthority } from "../../../store/config/testing/test-authority.ts";
import { fetchMetrics } from "../../../store/proxy/fetch-metrics.ts";
import { startServer } from "../../../store/server/start-server.ts";
import { runCommandLine } from "../../cli.ts";
import { runGrpcProxy } from "../../server/grpc-proxy-command.ts";
import { testIo } from "../../testing/test-io.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-expiry-"));
afterAll(() => rmSync(folder, { recursive: true }));
const authority = await TestAuthority.create("authority", 3650);
const caFile = saved("ca.pem", authority.cert);

function saved(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

/** Saves a one-year certificate, its key and any intermediate in one file. */
async function issue(name: string, daysLeft: number, issuer = authority): Promise<string> {
  const { cert, key } = await issuer.issue("", undefined, [daysLeft - 365, daysLeft]);
  return saved(name, key + cert + (issuer === authority ? "" : issuer.cert));
}

async function start(file: string, more: Partial<Record<FlagName, string>> = {}) {
  const urls = {
    "listen-client-urls": "https://127.0.0.1:0",
    "advertise-client-urls": "https://127.0.0.1:0",
  };
  const flags = { ...urls, "data-dir": folder, "cert-file": file, "key-file": file, ...more };
  const { config } = buildServerConfig(
    "portal",
    new Map(Object.entries(flags) as [FlagName, string][]),
  );
  const lines: string[] = [];
  const write = (line: string) => void lines.push(line);
  const log = createLogger({ level: "warn", format: "json", write, now: () => 0 });
  const server = await startServer(config, log, { memory: true });
  onTestFinished(() => server.close());
  const [url = ""] = server.clientUrls;
  const get = (path: string) => fetchMetrics(url, { ca: authority.cert }, 60_000, path);
  const health = async (...words: string[]) => {
    const { io, out, err } = testIo();
    const flags = [
      `--endpoints=${url}`,
      `--cacert=${caFile}`,
      "--dial-timeout=1m",
      "--command-timeout=1m",
    ];
    const code = await runCommandLine(["cluster", "health", ...flags, ...words], io);
    return { code, text: out() + err() };
  };
  return { url, logged: () => lines.join(""), get, health };
}

test("a renewal clears the warning, and a failed reload does not", async () => {
  const file = await issue("m1.pem", 10.5);
  const { logged, get, health } = await start(file, {
    "listen-peer-urls": "https://127.0.0.1:0",
    "peer-cert-file": file,
    "peer-key-file": file,
    "peer-trusted-ca-file": caFile,
  });
  expect(logged()).toMatch(/expires in 10 days, at 2.*Renew it.*m1\.pem/);
  saved("m1.pem", (await authority.issue("without key", undefined, [-1, 364])).cert);
  const { code, text } = await health();
  expect(logged()).toContain("kept the old certificates");
  expect(text).toMatch(/warning certs .*\n +default: .*m1\.pem: .* expires in 10 days/);
  expect(code).toBe(0);
  expect(await get("/readyz")).toContain("ok");
  expect(await get("/metrics")).toMatch(/renewal_due\{.*flag="cert-file"\} 1/);

  await issue("m1.pem", 364.5);
  await expect.poll(() => get("/metrics")).toMatch(/renewal_due\{.*flag="cert-file"\} 0/);
  expect((await health()).text).toMatch(
    /ok +certs +the first expires in 364 days.*\n +checked for default, this command; other clients were not checked/,
  );
  expect(logged()).not.toContain("rejected connection");
});

test("covers the peer certificates and the command's own", async () => {
  const [peer, dialing, own] = await Promise.all([
    issue("peer.pem", 3),
    issue("dial.pem", 4),
    issue("own.pem", 5),
  ]);
  const { logged, health } = await start(await issue("m2.pem", 300), {
    "listen-peer-urls": "https://127.0.0.1:0",
    "peer-cert-file": peer,
    "peer-key-file": peer,
    "peer-client-cert-file": dialing,
    "peer-client-key-file": dialing,
    "peer-trusted-ca-file": caFile,
    "trusted-ca-file": caFile,
  });
  expect(logged()).toMatch(/peer\.pem.*dial\.pem/s);
  const { healthy, checks } = JSON.parse(
    (await health(`--cert=${own}`, `--key=${own}`, "-w=json")).text,
  );
  const flags =
    "peer-cert-file peer-client-cert-file cert cert-file trusted-ca-file peer-trusted-ca-file cacert";
  expect(healthy).toBe(true);
  expect(checks.at(-1)).toMatchObject({
    text: "renewal needed for default, this command",
    certificates: flags.split(" ").map((flag) => ({ flag })),
  });
});

test("reports generated certificates with their own remedy", async () => {
  const flags = {
    "auto-tls": "true",
    "peer-auto-tls": "true",
    "listen-peer-urls": "https://127.0.0.1:0",
  };
  const { url } = await start("", flags);
  const body = await fetchMetrics(url, { rejectUnauthorized: false }, 60_000, "/metrics/repair");
  const remedy = expect.stringContaining("Delete the file and restart");
  expect(JSON.parse(body).certificates).toMatchObject([
    { flag: "auto-tls", remedy },
    { flag: "peer-auto-tls", remedy },
  ]);
});

test("names an expired intermediate, although the member cannot be queried", async () => {
  const issuer = await authority.createIntermediate("middle", -1);
  const { health } = await start(await issue("m3.pem", 300, issuer));
  await expect
    .poll(() => health("--dial-timeout=1s", "--command-timeout=1s"))
    .toEqual({ code: 1, text: expect.stringMatching(/"CN=middle" expired at 2.*Hint: renew/s) });
});

test("the gRPC proxy logs the certificates of both sides", async () => {
  const { url } = await start(await issue("m4.pem", 300));
  const [front, back] = [await issue("front.pem", 3), await issue("back.pem", 4)];
  const addresses = [`--endpoints=${url}`, "--listen-addr=127.0.0.1:0", "--advertise-client-url="];
  const files = [`--cert-file=${front}`, `--key-file=${front}`, `--cert=${back}`, `--key=${back}`];
  const log = new PassThrough();
  // A signal that arrives during startup stops the proxy as soon as it has started.
  const onSignal = (_: string, stop: () => void) => stop();
  await runGrpcProxy(["start", ...addresses, ...files], {
    stdout: log,
    stderr: log,
    environment: {},
    tool: "portal",
    uptimeMs: () => 0,
    onSignal,
  });
  expect(String(log.read())).toMatch(/replace the file.*front\.pem.*restart the proxy.*back\.pem/s);
});

test("the gRPC proxy checks its own health with its renewed certificate", async () => {
  const { url } = await start(await issue("m5.pem", 300));
  const [file, address] = [await issue("renewed.pem", -1), `127.0.0.1:${await freePorts(1)}`];
  const addresses = [
    `--endpoints=${url}`,
    `--listen-addr=${address}`,
    `--advertise-client-url=${address}`,
  ];
  const files = [
    `--cert-file=${file}`,
    `--key-file=${file}`,
    `--trusted-ca-file=${caFile}`,
    `--cacert=${caFile}`,
  ];
  const log = new PassThrough();
  const running = runGrpcProxy(["start", ...addresses, ...files], {
    stdout: log,
    stderr: log,
    environment: {},
    tool: "portal",
    uptimeMs: () => 0,
    onSignal: (name, stop) => {
      if (name === "SIGTERM")
        onTestFinished(async () => void (await Promise.all([stop(), running])));
    },
  });
  await expect.poll(() => String(log.read())).toContain("started gRPC proxy");
  await issue("renewed.pem", 300);
  const tls = { ca: authority.cert, ...(await authority.issue("probe")) };
  const health = () => fetchMetrics(`https://${address}`, tls, 60_000, "/proxy/health");
  await expect.poll(health).toContain('"true"');
});
