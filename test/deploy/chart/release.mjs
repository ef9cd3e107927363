// A release named "portal" in a namespace of its own on the node.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parse } from "yaml";
import { root } from "../../../tools/support.mjs";
import { apply, eventually, portalImage, run } from "../node/cluster.mjs";

export const podNames = (count) => Array.from({ length: count }, (_, at) => `portal-${at}`);

export const isReady = (pod) =>
  !pod.metadata.deletionTimestamp &&
  Boolean(pod.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True"));

export class Release {
  #namespace;
  #folder;

  constructor(namespace) {
    this.#namespace = namespace;
    this.#folder = resolve(namespace);
  }

  /** Creates a restricted namespace, and a directory in which the manual's commands work. */
  async prepare(values = {}) {
    const labels = {
      "pod-security.kubernetes.io/enforce": "restricted",
      "pod-security.kubernetes.io/warn": "restricted",
    };
    await apply({
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: this.#namespace, labels },
    });
    mkdirSync(this.#folder);
    symlinkSync(join(root, "deploy"), join(this.#folder, "deploy"));
    const write = (name, data) =>
      writeFileSync(join(this.#folder, name), JSON.stringify(data), { mode: 0o600 });
    const config = parse(readFileSync(process.env.KUBECONFIG, "utf8"));
    config.contexts[0].context.namespace = this.#namespace;
    write("kubeconfig", config);
    write("values.yaml", { image: { ...portalImage, pullPolicy: "Never" }, ...values });
    await eventually(() => this.get("serviceaccount default"));
  }

  /** Runs shell commands in the namespace, and resolves to their output. */
  async sh(script) {
    const env = { KUBECONFIG: join(this.#folder, "kubeconfig") };
    const { stdout, stderr } = await run("sh", ["-ec", script], { env, cwd: this.#folder });
    // A violation of the Pod Security Standard in a pod's template is only a warning.
    assert.doesNotMatch(stderr, /warning/i);
    return stdout;
  }

  async get(what) {
    return JSON.parse(await this.sh(`kubectl get ${what} --output json`));
  }

  /** Installs or upgrades the release with values.yaml and the given flags. */
  deploy(flags = "") {
    return this.sh(`helm upgrade --install portal deploy/helm/portal -f values.yaml ${flags}`);
  }

  async pods(component = "member") {
    return (await this.get(`pods --selector app.kubernetes.io/component=${component}`)).items;
  }

  async uids() {
    return (await this.pods()).map(({ metadata }) => metadata.uid);
  }

  async record() {
    return (await this.get("configmap portal-cluster")).data ?? {};
  }

  /** Waits until exactly `count` pods exist, all of the current template, and the named ones are ready. */
  updated(count, ready = podNames(count)) {
    return eventually(async () => {
      const { metadata, status } = await this.get("statefulset portal");
      assert.equal(status.observedGeneration, metadata.generation);
      const stateOf = (pod) => [
        pod.metadata.name,
        pod.metadata.labels["controller-revision-hash"],
        isReady(pod),
      ];
      assert.deepEqual(
        (await this.pods()).map(stateOf),
        podNames(count).map((name) => [name, status.updateRevision, ready.includes(name)]),
      );
    }, 300_000);
  }

  logs(what, pattern) {
    return eventually(async () => assert.match(await this.sh(`kubectl logs ${what}`), pattern));
  }

  async isAllowed(account, action) {
    const user = `system:serviceaccount:${this.#namespace}:${account}`;
    const reply = (await this.sh(`kubectl auth can-i ${action} --as ${user} || true`)).trim();
    assert.match(reply, /^(yes|no)/);
    return reply === "yes";
  }

  remove() {
    return this.sh(`kubectl delete namespace ${this.#namespace} --wait=false`);
  }
}
