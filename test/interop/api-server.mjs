// Runs a real Kubernetes API server from conda-forge on loopback, for tests and benchmarks.
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { condaPrograms } from "../deploy/conda.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { spawnServer } from "../support/servers.mjs";

export const configMaps = "/api/v1/namespaces/default/configmaps";

/** Returns the program's path. Throws if it is missing and cannot be installed. */
export function installApiServer() {
  return join(condaPrograms({ "kubernetes-server": "1.34.3" }), "kube-apiserver");
}

/**
 * Like `startApiServer`, with a self-signed certificate and for members without TLS.
 * @param {string[]} endpoints
 * @param {(cleanup: () => unknown) => void} defer
 */
export function startApiServerOn(endpoints, defer) {
  const folder = mkdtempSync(join(tmpdir(), "portal-api-server-"));
  defer(() => rmSync(folder, { recursive: true }));
  const [cert, key] = [join(folder, "server.crt"), join(folder, "server.key")];
  const words =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server -addext subjectAltName=IP:127.0.0.1";
  execFileSync("openssl", [...words.split(" "), "-out", cert, "-keyout", key], { stdio: "pipe" });
  const etcdFlags = { "etcd-servers": endpoints.map((endpoint) => `http://${endpoint}`).join() };
  return startApiServer({ folder, cert, key, ca: cert, etcdFlags }, defer);
}

/**
 * Starts an API server with the PEM files `cert` and `key`, which `ca` has signed, and passes its
 * cleanups to `defer`. Resolves to a function that sends it a request and returns the body.
 * The function's `stream` returns the unread response instead, and its `server` is the process.
 */
export async function startApiServer({ folder, cert, key, ca, etcdFlags }, defer) {
  const [port] = await freePorts(1);
  const [token, tokenFile] = [randomUUID(), join(folder, "tokens.csv")];
  writeFileSync(tokenFile, `${token},admin,1,system:masters\n`);
  const flags = {
    ...etcdFlags,
    "bind-address": "127.0.0.1",
    "secure-port": port,
    // The API server advertises a loopback address only if it does not publish its endpoint.
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "tls-cert-file": cert,
    "tls-private-key-file": key,
    "token-auth-file": tokenFile,
    "service-account-issuer": "https://issuer.invalid",
    "service-account-key-file": cert,
    "service-account-signing-key-file": key,
    "service-cluster-ip-range": "192.0.2.0/24",
  };
  const command = [
    installApiServer(),
    ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
  ];
  const child = spawnServer({ name: "kube-apiserver", command });
  defer(() => child.kill());
  const agent = new Agent({ keepAlive: true, ca: readFileSync(ca) });
  defer(() => agent.destroy());
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const stream = (method, path, body) =>
    new Promise((resolve, reject) => {
      request({ host: "127.0.0.1", port, method, path, agent, headers }, resolve)
        .on("error", reject)
        .end(body && JSON.stringify(body));
    });
  const call = async (method, path, body) => {
    const response = await stream(method, path, body);
    const reply = await text(response);
    if (response.statusCode >= 300) throw new Error(`${method} ${path} failed: ${reply}`);
    return reply;
  };
  const deadline = performance.now() + 60_000;
  for (const path of ["/readyz", "/api/v1/namespaces/default"]) {
    while (!(await call("GET", path).catch(() => false))) {
      if (performance.now() > deadline) {
        throw new Error(`the API server was not ready after 60 s:\n${child.output.slice(-2_000)}`);
      }
      await sleep(100);
    }
  }
  return Object.assign(call, { stream, server: child });
}
