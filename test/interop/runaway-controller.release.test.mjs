// Asks the three questions of docs/operate/inspect.md under a real Kubernetes API server.
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../../dist/src/index.js";
import { portalScript } from "../support/servers.mjs";
import { configMaps, installApiServer, startApiServer } from "./api-server.mjs";

const run = async (program, args) => (await promisify(execFile)(program, args)).stdout;

test("one command each names the flooded resource, the grown prefix and the deleting caller", async () => {
  installApiServer();
  const folder = mkdtempSync(join(tmpdir(), "portal-runaway-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [cert, key, log] = ["tls.crt", "tls.key", "audit.log"].map((name) => join(folder, name));
  const request =
    "req -x509 -newkey rsa:2048 -nodes -subj /CN=kube-apiserver -addext subjectAltName=IP:127.0.0.1";
  await run("openssl", [...request.split(" "), "-out", cert, "-keyout", key]);
  const urls = {
    "listen-client-urls": "https://127.0.0.1:0",
    "advertise-client-urls": "https://127.0.0.1:0",
  };
  const tls = {
    "cert-file": cert,
    "key-file": key,
    "trusted-ca-file": cert,
    "client-cert-auth": true,
  };
  const member = await Portal.start({
    dataDir: join(folder, "data"),
    flags: { ...urls, ...tls, "audit-log": log },
  });
  onTestFinished(() => member.close());
  const [url] = member.endpoints;
  const etcdFlags = {
    "etcd-servers": url,
    "etcd-cafile": cert,
    "etcd-certfile": cert,
    "etcd-keyfile": key,
  };
  const call = await startApiServer({ folder, cert, key, ca: cert, etcdFlags }, onTestFinished);

  for (let at = 0; at < 1_000; at += 1)
    await call("POST", configMaps, {
      metadata: { name: `job-${at}` },
      data: { state: "x".repeat(4_000) },
    });
  await call("DELETE", `${configMaps}/job-7`);

  const connection = [`--endpoints=${url}`, `--cacert=${cert}`, `--cert=${cert}`, `--key=${key}`];
  const top = await run(portalScript, ["cluster", "top", ...connection]);
  expect(top).toMatch(/PREFIX.*\n.* \/registry\/configmaps\/\n/);
  const du = await run(portalScript, ["du", "/registry/", ...connection]);
  expect(du).toMatch(/ENTRY\n.* \/registry\/configmaps\/ +\(99% in default/);
  const audit = await run(portalScript, [
    "audit",
    log,
    "--key",
    "/registry/configmaps/default/job-7",
  ]);
  expect(audit).toMatch(/wrote .*\n.*deleted .* by "kube-apiserver" at 127\.0\.0\.1:\d+ \(grpc-go/);
});
