// Runs a Kubernetes API server and the controllers that the chart needs, inside the caller's network
// and mount namespaces. The API server keeps its data in Portal.
import { execFileSync, spawn } from "node:child_process";
import { openSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

/** The address of the bridge that connects the pods. It is reserved for documentation. */
export const apiHost = "192.0.2.1";
export const apiPort = 6443;

export function ip(line) {
  execFileSync("ip", line.split(" "));
}

/** Repeats `attempt` until it resolves, and rejects with its last error after two minutes. */
export async function eventually(attempt) {
  const deadline = performance.now() + 120_000;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await sleep(500);
    }
  }
}

/** Creates a certificate, and returns the files of a TLS Secret. The first one must be "ca". */
export function issue(folder, name, names) {
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2";
  const leaf = `-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=${names}`;
  const line = `req -x509 ${key} -subj /CN=${name} -keyout ${name}.key -out ${name}.crt`;
  const words = (name === "ca" ? line : `${line} ${leaf}`).split(" ");
  execFileSync("openssl", words, { cwd: folder, stdio: "pipe" });
  const read = (file) => readFileSync(join(folder, file), "utf8");
  return {
    "tls.crt": read(`${name}.crt`),
    "tls.key": read(`${name}.key`),
    "ca.crt": read("ca.crt"),
  };
}

/** Resolves to `api(method, path, body)`, which calls the API server as its administrator. */
export async function startControlPlane(folder, portal) {
  ip("link set lo up");
  ip("link add name pods type bridge");
  ip(`address add ${apiHost}/24 dev pods`);
  ip("link set pods up");
  const { "ca.crt": ca } = issue(folder, "ca");
  issue(folder, "api", `IP:${apiHost}`);
  writeFileSync(join(folder, "tokens"), "admin,admin,1,system:masters\n");
  const cluster = { server: `https://${apiHost}:${apiPort}`, "certificate-authority": "ca.crt" };
  const config = {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "test",
    contexts: [{ name: "test", context: { cluster: "test", user: "admin" } }],
    users: [{ name: "admin", user: { token: "admin" } }],
    clusters: [{ name: "test", cluster }],
  };
  writeFileSync(join(folder, "kubeconfig"), JSON.stringify(config), { mode: 0o600 });
  const start = (name, program, flags) => {
    const log = openSync(join(folder, `${name}.log`), "a");
    spawn(program, flags.trim().split(/\s+/), { cwd: folder, stdio: ["ignore", log, log] });
  };
  start("store", portal, "server --data-dir store --unsafe-no-fsync");
  start(
    "api",
    "kube-apiserver",
    `--etcd-servers http://127.0.0.1:2379 --bind-address ${apiHost} --secure-port ${apiPort}
     --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens
     --authorization-mode RBAC --service-account-issuer https://issuer.invalid
     --service-account-key-file api.crt --service-account-signing-key-file api.key
     --service-cluster-ip-range 198.51.100.0/24
     --disable-admission-plugins ServiceAccount,StorageObjectInUseProtection`,
  );
  const api = (method, path, body) => call(ca, method, path, body);
  await eventually(() => api("GET", "/readyz"));
  start(
    "controllers",
    "kube-controller-manager",
    `--kubeconfig kubeconfig --leader-elect=false --secure-port 0
     --controllers statefulset,deployment,replicaset,garbagecollector`,
  );
  return api;
}

async function call(ca, method, path, body) {
  const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const payload = body === undefined ? "" : JSON.stringify(body);
  const length = Buffer.byteLength(payload);
  const headers = { authorization: "Bearer admin", "content-type": type, "content-length": length };
  const response = await new Promise((resolve, reject) => {
    request({ host: apiHost, port: apiPort, method, path, headers, ca }, resolve)
      .on("error", reject)
      .end(payload);
  });
  const reply = await text(response);
  if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${reply}`);
  return reply.startsWith("{") ? JSON.parse(reply) : reply;
}
