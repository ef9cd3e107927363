// Names and helpers for the scenarios that run inside the node.
import { execFile, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../../tools/support.mjs";
import { retry } from "../../support/until.mjs";

/** This address is reserved for documentation. */
export const nodeAddress = "192.0.2.1";
/** The stand-ins for the images of registry.k8s.io have this prefix. */
export const registry = "localhost/k8s";
export const pauseImage = `${registry}/pause:3.10.1`;
export const portalImage = {
  repository: "localhost/portal",
  tag: JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version,
};
/** The Dockerfile's root target, under the name that kubeadm requires. */
export const portalEtcdImage = {
  repository: "localhost/portal/etcd",
  tag: `3.7.3-portal.${portalImage.tag}`,
};
/** The bucket is a directory in `folder`. */
export const s3 = {
  endpoint: `http://${nodeAddress}:9000`,
  bucket: "backups",
  accessKeyId: "example-id",
  secretAccessKey: "example-secret",
  folder: "/var/lib/volumes/s3",
};

/** Resolves to `{ stdout, stderr }`. An error has the same fields. `env` adds variables. */
export function run(program, words, { env, input, ...options } = {}) {
  const all = { env: { ...process.env, ...env }, maxBuffer: 2 ** 28, ...options };
  const result = promisify(execFile)(program, words, all);
  // If the program exits without reading its input, the exit status reports the failure.
  result.child.stdin.on("error", () => {}).end(input);
  return result;
}

export const kubectl = async (...words) => (await run("kubectl", words)).stdout;

export const get = async (...words) => JSON.parse(await kubectl("get", ...words, "--output=json"));

export function apply(...items) {
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  return run("kubectl", ["apply", "--filename=-"], { input });
}

/** This is `retry` with a default timeout that allows for Kubernetes' backoffs. */
export const eventually = (attempt, timeoutMs = 240_000) => retry(attempt, timeoutMs);

/** Starts a program that runs until the node stops. It logs to /var/log/PROGRAM.log. */
export function startDaemon(program, words, env) {
  const log = openSync(`/var/log/${program}.log`, "a");
  const options = { env: { ...process.env, ...env }, detached: true, stdio: ["ignore", log, log] };
  const child = spawn(program, words, options);
  closeSync(log);
  child.unref();
  return child;
}
