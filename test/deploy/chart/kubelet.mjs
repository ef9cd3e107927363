// Stands in for the scheduler, the kubelet and cluster DNS, which cannot run here. It runs the pods
// that the real controllers create, with their commands, variables, volumes, user ids and readiness
// probes unchanged. Each pod gets its own network namespace and a new address. Liveness probes,
// resource limits and seccomp profiles are not applied.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { apiHost, apiPort, eventually, ip } from "./control-plane.mjs";

/** Mounts each pair of arguments before "--", hides the test's files, and runs the rest. */
const enterContainer = `set -e
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs -o mode=755 tmpfs /run
while [ "$1" != -- ]; do mkdir -p "$3"; mount --bind -o "$1" "$2" "$3"; shift 3; done; shift
mount -t tmpfs -o ro tmpfs /tmp
exec "$@"`;

export class Kubelet {
  /** The names of pods that are not started, as if their node were down. */
  held = new Set();
  /** The running pods by name. */
  pods = new Map();
  #lastAddress = 1;
  #options;
  #base;

  /** `image` is the directory that `npm run package` fills. */
  constructor(options) {
    const { folder, namespace } = options;
    this.#options = options;
    this.#base = `/api/v1/namespaces/${namespace}`;
    execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/run"]);
    for (const [name, text] of [
      ["hosts", "127.0.0.1 localhost\n"],
      ["resolv.conf", "nameserver 127.0.0.1\n"],
    ]) {
      writeFileSync(join(folder, name), text);
      execFileSync("mount", ["--bind", join(folder, name), `/etc/${name}`]);
    }
  }

  /** Never resolves. */
  async run() {
    for (; ; await sleep(200)) {
      const { items } = await this.#call("GET", "/pods");
      for (const object of items) this.#sync(object);
      this.#publishNames((await this.#call("GET", "/services")).items);
    }
  }

  #sync(object) {
    const { name, uid, deletionTimestamp, deletionGracePeriodSeconds } = object.metadata;
    const pod = this.pods.get(name);
    if (pod === undefined && !this.held.has(name) && !deletionTimestamp) {
      const address = `192.0.2.${++this.#lastAddress}`;
      const added = { ...object, address, isReady: false, isDeleted: false };
      this.pods.set(name, added);
      // A failure is reported as an unhandled rejection, which ends the test.
      void this.#runPod(added).then(() => this.pods.delete(name));
    } else if (pod?.metadata.uid === uid && deletionTimestamp && !pod.isDeleted) {
      pod.isDeleted = true;
      pod.child?.kill("SIGTERM");
      setTimeout(() => pod.child?.kill("SIGKILL"), deletionGracePeriodSeconds * 1000);
    }
  }

  async #runPod(pod) {
    const { metadata, spec, address } = pod;
    const { name, uid } = metadata;
    const path = `/pods/${name}`;
    // The list may be older than the pod's deletion.
    const binding = { metadata: { name, uid }, target: { name: "node" } };
    if (!(await this.#call("POST", `${path}/binding`, binding).catch(() => false))) return;
    const link = `pod${address.split(".")[3]}`;
    ip(`netns add ${uid}`);
    ip(`link add name ${link} type veth peer name eth0 netns ${uid}`);
    ip(`link set ${link} master pods up`);
    ip(`-n ${uid} address add ${address}/24 dev eth0`);
    for (const device of ["lo", "eth0"]) ip(`-n ${uid} link set ${device} up`);
    const volumes = new Map();
    for (const volume of spec.volumes) volumes.set(volume.name, await this.#volume(pod, volume));
    for (const container of spec.initContainers ?? []) {
      while (!pod.isDeleted && (await this.#runContainer(pod, container, volumes)) !== 0)
        await sleep(1000);
    }
    const probing = this.#probe(pod);
    while (!pod.isDeleted) {
      await this.#runContainer(pod, spec.containers[0], volumes);
      if (!pod.isDeleted) await sleep(1000);
    }
    await probing;
    ip(`netns delete ${uid}`);
    await this.#call("DELETE", path, { gracePeriodSeconds: 0, preconditions: { uid } });
  }

  async #runContainer(pod, container, volumes) {
    const { folder, image } = this.#options;
    const { spec, metadata } = pod;
    const env = await this.#variables(pod, container);
    const expand = (word) =>
      word.replace(/\$\$|\$\((\w+)\)/g, (all, name) => (name ? (env[name] ?? all) : "$"));
    const mounts = [
      ["ro", image, "/run/image"],
      ...container.volumeMounts.map(({ name, mountPath, readOnly }) => [
        readOnly ? "ro" : "rw",
        volumes.get(name),
        mountPath,
      ]),
    ];
    if (spec.automountServiceAccountToken !== false)
      mounts.push([
        "ro",
        await this.#account(pod),
        "/var/run/secrets/kubernetes.io/serviceaccount",
      ]);
    if (pod.isDeleted) return 0;
    const { runAsUser, runAsGroup } = spec.securityContext;
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, "--clear-groups", "--nnp"];
    const command = ["setpriv", ...user, ...container.command.map(expand)];
    const enter = ["netns", "exec", metadata.uid, "sh", "-c", enterContainer, "sh"];
    const log = openSync(join(folder, `pod-${metadata.name}.log`), "a");
    pod.child = spawn("ip", [...enter, ...mounts.flat(), "--", ...command], {
      cwd: "/",
      env,
      stdio: ["ignore", log, log],
    });
    return (await once(pod.child, "exit"))[0];
  }

  async #variables({ metadata }, container) {
    const env = {
      PATH: "/run/image/bin:/usr/sbin:/usr/bin:/sbin:/bin",
      KUBERNETES_SERVICE_HOST: apiHost,
      KUBERNETES_SERVICE_PORT: String(apiPort),
    };
    for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} } of container.env) {
      if (fieldRef) env[name] = metadata[fieldRef.fieldPath.replace("metadata.", "")];
      else if (secretKeyRef) env[name] = (await this.#secret(secretKeyRef.name))[secretKeyRef.key];
      else env[name] = value;
    }
    return env;
  }

  /** Returns a volume's directory. A claim that is deleted and created again gets an empty one. */
  async #volume({ metadata, spec }, { name, secret, persistentVolumeClaim }) {
    const claimPath = `/persistentvolumeclaims/${persistentVolumeClaim?.claimName}`;
    // A controller with a stale cache can create the pod before it creates the claim again.
    const claim = persistentVolumeClaim && (await eventually(() => this.#call("GET", claimPath)));
    const files = secret ? await this.#secret(secret.secretName) : {};
    const chosen = secret?.items?.map(({ key, path }) => [path, files[key]]);
    const id = claim ? claim.metadata.uid : `${metadata.uid}-${name}`;
    const directory = this.#directory(id, chosen ? Object.fromEntries(chosen) : files);
    chownSync(directory, 0, spec.securityContext.fsGroup);
    execFileSync("chmod", ["g+rwxs", directory]);
    return directory;
  }

  async #account({ metadata, spec }) {
    const { folder, namespace } = this.#options;
    const path = `/serviceaccounts/${spec.serviceAccountName}/token`;
    const { token } = (await this.#call("POST", path, { spec: {} })).status;
    const files = { token, namespace, "ca.crt": readFileSync(join(folder, "ca.crt")) };
    return this.#directory(`${metadata.uid}-account`, files);
  }

  #directory(id, files) {
    const directory = join(this.#options.folder, "volumes", id);
    mkdirSync(directory, { recursive: true });
    for (const [name, data] of Object.entries(files)) writeFileSync(join(directory, name), data);
    return directory;
  }

  async #secret(name) {
    const { data } = await this.#call("GET", `/secrets/${name}`);
    const decode = ([key, value]) => [key, Buffer.from(value, "base64").toString()];
    return Object.fromEntries(Object.entries(data).map(decode));
  }

  async #probe(pod) {
    const { readinessProbe, livenessProbe } = pod.spec.containers[0];
    for (; !pod.isDeleted; await sleep(300)) {
      const isReady = (await get(pod, (readinessProbe ?? livenessProbe).httpGet)) !== undefined;
      if (isReady === pod.isReady) continue;
      const conditions = [{ type: "Ready", status: isReady ? "True" : "False" }];
      const status = { phase: "Running", conditions };
      await this.#call("PATCH", `/pods/${pod.metadata.name}/status`, { status });
      pod.isReady = isReady;
    }
    pod.isReady = false;
  }

  /** A headless Service names each of its pods. Any other resolves to its first ready pod. */
  #publishNames(services) {
    const lines = ["127.0.0.1 localhost"];
    const isHeadless = ({ spec }) => spec.clusterIP === "None";
    // A reverse lookup finds the first line, which must be the pod's own name.
    for (const service of services.sort((a, b) => isHeadless(b) - isHeadless(a))) {
      const { name, namespace } = service.metadata;
      const domain = `${name}.${namespace}.svc.cluster.local`;
      const pods = this.endpointsOf(service);
      if (!isHeadless(service) && pods[0]) lines.push(`${pods[0].address} ${domain}`);
      for (const { address, spec } of pods)
        if (spec.subdomain === name) lines.push(`${address} ${spec.hostname}.${domain}`);
    }
    // The file is a mount point, so it is overwritten in place, at a constant size.
    const text = `${lines.join("\n").padEnd(4000)}\n`;
    if (text !== readFileSync("/etc/hosts", "utf8"))
      writeFileSync("/etc/hosts", text, { flag: "r+" });
  }

  endpointsOf({ spec }) {
    return [...this.pods.values()].filter(
      (pod) =>
        matches(spec.selector, pod.metadata.labels) &&
        (pod.isReady || spec.publishNotReadyAddresses),
    );
  }

  #call(method, path, body) {
    return this.#options.api(method, this.#base + path, body);
  }
}

export function matches(selector, labels = {}) {
  return Object.entries(selector).every(([key, value]) => labels[key] === value);
}

/** Fetches a path from a pod's named port. Resolves to undefined unless the reply is a success. */
export async function get({ address, spec }, { port, path }) {
  const { containerPort } = spec.containers[0].ports.find(({ name }) => name === port);
  try {
    const signal = AbortSignal.timeout(5000);
    const reply = await fetch(`http://${address}:${containerPort}${path}`, { signal });
    const text = await reply.text();
    return reply.ok ? text : undefined;
  } catch {
    return undefined;
  }
}
