// Takes a release with TLS, users, backups and monitoring through its life. chart.mjs runs this
// script in namespaces of its own, and reads one line of JSON for each step.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually, issue, startControlPlane } from "./control-plane.mjs";
import { get, Kubelet, matches } from "./kubelet.mjs";
import { chart } from "./templates.mjs";

assert.equal(process.pid, 1, "This script changes mounts and links. Use `npm run test:deploy`.");
const [folder, image] = process.argv.slice(2);
const portal = join(image, "bin/portal");
const namespace = "shop";
const base = `/api/v1/namespaces/${namespace}`;
const password = `a "b" $(c) ü:d`;
const values = {
  tls: { client: { secretName: "server", requireCertificate: true }, peer: { secretName: "peer" } },
  auth: { secretName: "root" },
  monitoring: { enabled: true },
  backup: { enabled: true, every: "1s", tlsSecretName: "client" },
};

const api = await startControlPlane(folder, portal);
const kubelet = new Kubelet({ api, folder, image, namespace });
const run = (program, words, env) =>
  promisify(execFile)(program, words, { cwd: folder, env: { ...process.env, ...env } });

async function helm(...words) {
  const flags = ["--kubeconfig", "kubeconfig", "--namespace", namespace];
  const { stderr } = await run("helm", [...words, ...flags]);
  // A violation of the Pod Security Standard in a pod's template is only a warning.
  assert.doesNotMatch(stderr, /warning/i);
}

function release(settings) {
  return helm("upgrade", "--install", "portal", chart, "-f", "values.json", "--set", settings);
}

async function client(words, user = ["--user=root"]) {
  const endpoint = `--endpoints=https://portal.${namespace}.svc.cluster.local:2379`;
  const tls = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"];
  const line = [endpoint, ...tls, ...user, ...words];
  return (await run(portal, line, { PORTAL_PASSWORD: password })).stdout;
}

const namesOf = (count) => Array.from({ length: count }, (_, ordinal) => `portal-${ordinal}`);
const recordedId = async () =>
  (await api("GET", `${base}/configmaps/portal-cluster`)).data.clusterId;
const uidsOf = (count) => namesOf(count).map((name) => kubelet.pods.get(name).metadata.uid);

/** Waits for the given pods to be the only members, and to agree. Resolves to their member ids. */
async function settled(count, ready = namesOf(count)) {
  await eventually(() => {
    const pods = [...kubelet.pods].filter(([name]) => /^portal-\d$/.test(name));
    const states = Object.fromEntries(pods.map(([name, pod]) => [name, pod.isReady]));
    assert.deepEqual(states, Object.fromEntries(ready.map((name) => [name, true])));
  });
  return eventually(async () => {
    const lines = (await client(["member", "list"])).trim().split("\n");
    const rows = lines.map((line) => line.split(", ")).sort((a, b) => a[2].localeCompare(b[2]));
    const voters = rows.map((row) => (row[5] === "false" ? row[2] : "a learner"));
    assert.deepEqual(voters, namesOf(count));
    assert.equal(await client(["get", "greeting", "--print-value-only"]), greeting);
    if (ready.length === count) {
      const hashes = (await client(["endpoint", "hashkv", "--cluster"])).trim().split("\n");
      assert.equal(new Set(hashes.map((line) => line.split(", ")[1])).size, 1);
    }
    return rows.map(([id]) => id);
  });
}

let greeting = "";
async function write(value) {
  await eventually(() => client(["put", "greeting", value]));
  greeting = `${value}\n`;
}

/** Returns the metrics that the ServiceMonitor would scrape, by job. */
async function scrape() {
  const group = `/apis/monitoring.coreos.com/v1/namespaces/${namespace}`;
  const { selector, endpoints } = (await api("GET", `${group}/servicemonitors/portal`)).spec;
  const jobs = {};
  for (const service of (await api("GET", `${base}/services`)).items) {
    const port = service.spec.ports.find(({ name }) => name === endpoints[0].port)?.targetPort;
    if (!port || !matches(selector.matchLabels, service.metadata.labels)) continue;
    const [pod] = kubelet.endpointsOf(service);
    jobs[service.metadata.name] = await get(pod, { port, path: "/metrics" });
  }
  return jobs;
}

async function prepare() {
  const labels = {
    "pod-security.kubernetes.io/enforce": "restricted",
    "pod-security.kubernetes.io/warn": "restricted",
  };
  await api("POST", "/api/v1/namespaces", { metadata: { name: namespace, labels } });
  const domain = `${namespace}.svc.cluster.local`;
  const secrets = {
    root: { password },
    server: issue(folder, "server", `DNS:portal.${domain},DNS:*.portal-headless.${domain}`),
    peer: issue(folder, "peer", `DNS:*.portal-headless.${domain}`),
    client: issue(folder, "client", "DNS:client.invalid"),
  };
  for (const [name, stringData] of Object.entries(secrets))
    await api("POST", `${base}/secrets`, { metadata: { name }, stringData });
  // These definitions accept any fields, unlike the Prometheus Operator's own.
  const group = "monitoring.coreos.com";
  const schema = {
    openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
  };
  for (const kind of ["ServiceMonitor", "PrometheusRule"]) {
    const plural = `${kind.toLowerCase()}s`;
    const versions = [{ name: "v1", served: true, storage: true, schema }];
    await api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
      metadata: { name: `${plural}.${group}` },
      spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
    });
    await eventually(async () => {
      const { resources } = await api("GET", `/apis/${group}/v1`);
      assert.ok(resources.some(({ name }) => name === plural));
    });
  }
  writeFileSync(join(folder, "values.json"), JSON.stringify(values));
  void kubelet.run();
}

/** Creates a claim with a volume, as an uninstalled release leaves it. */
function createClaim(name) {
  const resources = { requests: { storage: "1Gi" } };
  const spec = { accessModes: ["ReadWriteOnce"], resources, volumeName: "old" };
  return api("POST", `${base}/persistentvolumeclaims`, { metadata: { name }, spec });
}

let firstIds;
let clusterId;

const steps = {
  async "installs three members with TLS and users in a restricted namespace"() {
    await prepare();
    await helm("install", "plain", chart, "--dry-run=server");
    await createClaim("data-portal-8");
    await release("replicas=3");
    const log = () => readFileSync(join(folder, "pod-portal-0.log"), "utf8");
    await eventually(() => assert.match(log(), /may hold a cluster \(data-portal-8\)/));
    await api("DELETE", `${base}/persistentvolumeclaims/data-portal-8`);
    await write("installed");
    firstIds = await settled(3);
    clusterId = await recordedId();
    await eventually(() => assert.rejects(client(["get", "greeting"], []), /permission denied/));
  },

  async "grows to five members without restarting a pod"() {
    const uids = uidsOf(3);
    await release("replicas=5");
    await write("growing");
    assert.deepEqual((await settled(5)).slice(0, 3), firstIds);
    assert.deepEqual(uidsOf(3), uids);
    assert.equal(await recordedId(), clusterId);
  },

  async "shrinks to three members while one of those is down"() {
    kubelet.held.add("portal-1");
    await api("DELETE", `${base}/pods/portal-1`);
    await eventually(() => assert.ok(!kubelet.pods.has("portal-1")));
    await release("replicas=3");
    assert.deepEqual(await settled(3, ["portal-0", "portal-2"]), firstIds);
    await write("shrunk");
    kubelet.held.clear();
    assert.deepEqual(await settled(3), firstIds);
  },

  async "replaces the lost volume of pod 0"() {
    const [uid] = uidsOf(1);
    await api("DELETE", `${base}/persistentvolumeclaims/data-portal-0`);
    await api("DELETE", `${base}/pods/portal-0`);
    await eventually(() => assert.notEqual(uidsOf(1)[0], uid));
    const ids = await settled(3);
    assert.notEqual(ids[0], firstIds[0]);
    assert.deepEqual(ids.slice(1), firstIds.slice(1));
    assert.equal(await recordedId(), clusterId);
  },

  async "alerts only on metrics that the monitored pods export"() {
    const path = `/apis/monitoring.coreos.com/v1/namespaces/${namespace}/prometheusrules/portal`;
    const { rules } = (await api("GET", path)).spec.groups[0];
    await eventually(async () => {
      const jobs = await scrape();
      for (const { expr } of rules) {
        const series = [...expr.matchAll(/(\w+)\{namespace="shop", job="([\w-]+)"\}/g)];
        assert.ok(series.length > 0, expr);
        for (const [, name, job] of series)
          assert.ok(new RegExp(`^${name}[{ ]`, "m").test(jobs[job]), `${job} lacks ${name}`);
      }
    });
  },

  async "restores the scheduled backup into a new cluster"() {
    await write("backed up");
    const reply = await eventually(() => client(["get", "greeting", "-w", "json"]));
    await backedUp(JSON.parse(reply).header.revision);
    await helm("uninstall", "portal");
    await eventually(() => assert.equal(kubelet.pods.size, 0));
    const members = "labelSelector=app.kubernetes.io/component=member";
    await api("DELETE", `${base}/persistentvolumeclaims?${members}`);
    await release("replicas=1,restore.enabled=true");
    await settled(1);
    assert.notEqual(await eventually(recordedId), clusterId);
  },

  async "rolls a pod while growing from one member to three, and resumes the backups"() {
    const [uid] = uidsOf(1);
    const [id] = await settled(1);
    await release("replicas=3,backup.volume.directory=after-restore");
    await eventually(() => assert.notEqual(uidsOf(1)[0], uid));
    assert.equal((await settled(3))[0], id);
    await backedUp(1_000_000_000);
  },
};

function backedUp(revision) {
  return eventually(async () => {
    const [, value] = /^portal_backup_revision (.*)$/m.exec((await scrape())["portal-backup"]);
    assert.ok(Number(value) >= revision, `the backups end at revision ${value}`);
  });
}

function logTails() {
  const tail = (name) => readFileSync(join(folder, name), "utf8").split("\n").slice(-12);
  const logs = readdirSync(folder).filter((name) => name.endsWith(".log"));
  return logs.flatMap((name) => [`${name}:`, ...tail(name).map((line) => line.slice(0, 300))]);
}

for (const [name, step] of Object.entries(steps)) {
  try {
    await step();
    console.log(JSON.stringify({ name }));
  } catch (error) {
    console.log(JSON.stringify({ name, error: [error.stack, ...logTails()].join("\n") }));
    // Each step builds on the one before.
    break;
  }
}
process.stdout.write("", () => process.exit());
