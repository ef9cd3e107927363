// Creates, updates and lists ConfigMaps through a real Kubernetes API server, which reaches one
// member over mutual TLS. The CPU time is the store's.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../test/support/free-ports.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { root } from "../../tools/support.mjs";
import { drive, measureSpeed } from "../support/measure.mjs";

export const title = "A Kubernetes API server";

const condaPackage = "kubernetes-server=1.34.3";
const installation = join(root, "bench/.cache/kubernetes");
const apiServer = join(installation, "bin/kube-apiserver");
const collection = "/api/v1/namespaces/default/configmaps";

export function prepare() {
  if (existsSync(apiServer)) return undefined;
  const args = ["create", "--yes", "--prefix", installation, "-c", "conda-forge", condaPackage];
  if (spawnSync("micromamba", args, { stdio: "inherit" }).status === 0) return undefined;
  return `Cannot install ${condaPackage}. This section needs \`micromamba\` and access to conda-forge.`;
}

export async function run({ start, defer, scaled, record }) {
  const store = await start({ tls: "mutual" });
  const call = await startApiServer(store, defer);
  const count = scaled(1_500);
  const versions = [];
  const write = async (method, path, index) => {
    const metadata = { name: `object-${index}`, resourceVersion: versions[index] };
    const data = { content: randomBytes(2_250).toString("base64") };
    const reply = await call(method, path, { apiVersion: "v1", kind: "ConfigMap", metadata, data });
    versions[index] = JSON.parse(reply).metadata.resourceVersion;
  };
  const list = async () => {
    let [token, listed] = ["", 0];
    do {
      const query = new URLSearchParams({ limit: 500, continue: token });
      const page = JSON.parse(await call("GET", `${collection}?${query}`));
      [token, listed] = [page.metadata.continue, listed + page.items.length];
    } while (token);
    assert.equal(listed, count);
  };
  const workload = async () => {
    const pace = { inFlight: 32, count };
    const created = await drive(pace, (index) => write("POST", collection, index));
    const updated = await drive(pace, (index) =>
      write("PUT", `${collection}/object-${index}`, index),
    );
    await list();
    return { count: 2 * count, p99Ms: Math.max(created.p99Ms, updated.p99Ms) };
  };
  record("Create, update and list ConfigMaps, per write", await measureSpeed(store, workload));
}

/** Starts an API server. Resolves to a function that sends it a request and returns the body. */
async function startApiServer(store, defer) {
  const [port] = await freePorts(1);
  const [ca, server, client] = ["ca", "server", "apiserver"].map((name) => store.certificate(name));
  const [token, tokenFile] = [randomUUID(), join(store.folder, "tokens.csv")];
  writeFileSync(tokenFile, `${token},admin,1,system:masters\n`);
  const flags = {
    "etcd-servers": store.members[0].url,
    "etcd-cafile": ca.cert,
    "etcd-certfile": client.cert,
    "etcd-keyfile": client.key,
    "bind-address": "127.0.0.1",
    "secure-port": port,
    // The API server advertises a loopback address only if it does not publish its endpoint.
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "tls-cert-file": server.cert,
    "tls-private-key-file": server.key,
    "token-auth-file": tokenFile,
    "service-account-issuer": "https://issuer.invalid",
    "service-account-key-file": server.cert,
    "service-account-signing-key-file": server.key,
    "service-cluster-ip-range": "192.0.2.0/24",
  };
  const command = [
    apiServer,
    ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
  ];
  const child = spawnServer({ name: "kube-apiserver", command });
  defer(() => child.kill());
  const agent = new Agent({ keepAlive: true, ca: readFileSync(ca.cert) });
  defer(() => agent.destroy());
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const call = async (method, path, body) => {
    const response = await new Promise((resolve, reject) => {
      request({ host: "127.0.0.1", port, method, path, agent, headers }, resolve)
        .on("error", reject)
        .end(body && JSON.stringify(body));
    });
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
  return call;
}
