// Takes a release with TLS, users, backups to S3 and monitoring through its life on the node.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../../../tools/support.mjs";
import { apply, eventually, run, s3 } from "../node/cluster.mjs";
import { defineMonitoringKinds, issue, startS3Proxy } from "./fixtures.mjs";
import { isReady, podNames, Release } from "./release.mjs";

const namespace = "shop";
const domain = `${namespace}.svc.cluster.local`;
const password = `a "b" $(c) ü:d`;
const location = `s3://${s3.bucket}/portal`;
const shop = new Release(namespace);
/** These warnings measure the test machine's load. */
const slowness = /took too long|"request stats"|slow fdatasync/;

let greeting;
let firstIds;
let clusterId;
let hasStalledRestore = false;
let stallsRestore = false;

export const steps = {
  async "installs three members with TLS and users in a restricted namespace"() {
    await prepare();
    await shop.deploy("--wait");
    await write("installed");
    firstIds = await settled(3);
    ({ clusterId } = await shop.record());
    await backedUpAndTested();
  },

  async "logs no warning and no advice to restore in any pod"() {
    for (const { metadata, status } of (await shop.get("pods")).items) {
      const lines = (await shop.sh(`kubectl logs ${metadata.name}`)).split("\n");
      const alarming = /"level":"(?!info)|restore a backup|^(?!\{).*(warning|error|failed|hint)/i;
      assert.deepEqual(
        lines.filter((line) => alarming.test(line) && !slowness.test(line)),
        [],
      );
      assert.equal(status.containerStatuses[0].restartCount, 0, metadata.name);
    }
  },

  async "refuses a client without a user, and a restore over the cluster"() {
    await assert.rejects(client(["get", "greeting"], []), /permission denied/);
    await assert.rejects(
      shop.deploy("--set replicas=1,restore.enabled=true"),
      /already has the cluster/,
    );
    assert.equal(await shop.isAllowed("archivist", "patch configmap/portal-cluster"), false);
  },

  async "alerts only on metrics that the monitored pods export"() {
    const jobs = await scrape();
    for (const { expr } of (await shop.get("prometheusrule portal")).spec.groups[0].rules) {
      const series = [...expr.matchAll(/(\w+)\{namespace="shop", job="([\w-]+)"\}/g)];
      assert.ok(series.length > 0, expr);
      for (const [, name, job] of series.filter(([, name]) => name !== "up"))
        assert.ok(new RegExp(`^${name}[{ ]`, "m").test(jobs[job]), `${job} lacks ${name}`);
    }
  },

  async "grows to five members without restarting a pod"() {
    const uids = await shop.uids();
    await shop.deploy("--set replicas=5");
    await write("growing");
    assert.deepEqual((await settled(5)).slice(0, 3), firstIds);
    assert.deepEqual((await shop.uids()).slice(0, 3), uids);
  },

  async "shrinks to three members while one of those is down"() {
    const { nodeName } = (await shop.pods())[1].spec;
    await shop.sh(`kubectl cordon ${nodeName}; kubectl delete pod portal-1`);
    await shop.deploy("--set replicas=3");
    assert.deepEqual(await settled(3, ["portal-0", "portal-2"]), firstIds);
    await write("shrunk");
    await shop.sh(`kubectl uncordon ${nodeName}`);
    assert.deepEqual(await settled(3), firstIds);
  },

  async "replaces the lost volume of pod 0"() {
    await shop.sh("kubectl delete pvc data-portal-0 --wait=false; kubectl delete pod portal-0");
    const ids = await settled(3);
    assert.notEqual(ids[0], firstIds[0]);
    assert.deepEqual(ids.slice(1), firstIds.slice(1));
    assert.deepEqual(await shop.record(), { clusterId });
  },

  async "keeps a quorum ready throughout a rolling update"() {
    const ids = await settled(3);
    await shop.deploy("--set podAnnotations.round=second");
    for (;;) {
      const ready = (await shop.pods()).filter(isReady);
      assert.ok(ready.length >= 2, `only ${ready.length} pods are ready`);
      if (ready.filter(({ metadata }) => metadata.annotations?.round).length === 3) break;
      await sleep(1000);
    }
    assert.deepEqual(await settled(3), ids);
    // A pod stays ready for three failed probes, so only its log shows a shorter loss of the quorum.
    for (const name of podNames(3)) {
      const outage = /linearizable_read failed: etcdserver: request timed out|serving although/;
      assert.doesNotMatch(await shop.sh(`kubectl logs ${name}`), outage);
    }
  },

  async "founds no second cluster when every volume is deleted, and advises a restore"() {
    await write("backed up");
    await backedUpAndTested();
    const members = "--selector app.kubernetes.io/component=member";
    await shop.sh(`kubectl delete pvc ${members} --wait=false; kubectl delete pods --all`);
    await shop.logs("portal-0", /exists, but no pod leads it/);
    await shop.logs("portal-0", /"warn".*restore a backup/);
    assert.deepEqual(await shop.record(), { clusterId });
  },

  async "restores from S3 with the manual's commands, although the pod is killed"() {
    const [test, remove, restore] = manualSteps();
    await shop.sh(test);
    await shop.sh(remove);
    stallsRestore = true;
    await Promise.all([shop.sh(restore), killRestore()]);
    await settled(1);
    assert.notEqual((await shop.record()).clusterId, clusterId);
  },

  async "keeps new writes when the restored pod restarts"() {
    await write("restored");
    await shop.deploy("--set replicas=1,restore.enabled=true");
    await shop.sh("kubectl delete pod portal-0");
    await settled(1);
  },

  async "grows the restored cluster, and resumes the backups and the restore test"() {
    const [id] = await settled(1);
    await shop.sh(manualSteps()[3]);
    assert.equal((await settled(3))[0], id);
    await write("resumed");
    assert.ok((await backedUpAndTested()) > 1_000_000_000);
    assert.match(await shop.sh(manualSteps()[0]), /revision 1000000\d{3}/);
    await shop.deploy();
    assert.equal(await shop.isAllowed("archivist", "patch configmap/portal-cluster"), false);
    await shop.remove();
  },
};

async function prepare() {
  issue("ca");
  const endpoint = await startS3Proxy(() => {
    const isStaging = (volume) => existsSync(`/var/lib/volumes/${volume}/.data.restoring`);
    hasStalledRestore = stallsRestore && readdirSync("/var/lib/volumes").some(isStaging);
    return hasStalledRestore;
  });
  await shop.prepare({
    tls: {
      client: { secretName: "server", requireCertificate: true },
      peer: { secretName: "peer" },
    },
    auth: { secretName: "root" },
    monitoring: { enabled: true },
    backup: {
      enabled: true,
      every: "2s",
      keepFor: "7d",
      test: { every: "10s" },
      scratch: { size: "1Gi" },
      tlsSecretName: "client",
      serviceAccountName: "archivist",
      s3: {
        url: location,
        endpoint,
        addressingStyle: "path",
        secretName: "s3",
        caSecretName: "client",
      },
    },
  });
  const secrets = {
    root: { password },
    s3: { AWS_ACCESS_KEY_ID: s3.accessKeyId, AWS_SECRET_ACCESS_KEY: s3.secretAccessKey },
    server: issue("server", `DNS:portal.${domain},DNS:*.portal-headless.${domain}`),
    peer: issue("peer", `DNS:*.portal-headless.${domain}`),
    client: issue("client", "DNS:client.invalid"),
  };
  const object = (kind, name, fields) => ({
    apiVersion: "v1",
    kind,
    metadata: { name, namespace },
    ...fields,
  });
  await apply(
    object("ServiceAccount", "archivist", { automountServiceAccountToken: false }),
    ...Object.entries(secrets).map(([name, stringData]) => object("Secret", name, { stringData })),
  );
  await defineMonitoringKinds();
}

/** Returns the commands of each step of the manual's restore. */
function manualSteps() {
  const page = readFileSync(join(root, "docs/operate/kubernetes.md"), "utf8");
  const [section] = page.split("### Restore a backup")[1].split("\n## ");
  const blocks = [...section.matchAll(/```sh\n(.*?)```/gs)];
  assert.equal(blocks.length, 4);
  return blocks.map(([, commands]) => commands.replace("s3://backups/portal", location));
}

/** Kills the restore once it has written to the volume, and replaces its pod. */
async function killRestore() {
  const id = await eventually(async () => {
    assert.ok(hasStalledRestore, "the restore has not begun");
    const [{ spec, status }] = await shop.pods();
    assert.equal(spec.serviceAccountName, "archivist");
    return status.initContainerStatuses[0].containerID.replace("containerd://", "");
  });
  await shop.sh(
    `ctr -n k8s.io tasks kill --signal SIGKILL ${id}; kubectl delete pod portal-0 --now`,
  );
  stallsRestore = false;
}

async function client(words, user = ["--user=root"]) {
  const tls = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"];
  const line = [`--endpoints=https://portal.${domain}:2379`, ...tls, ...user, ...words];
  return (await run("portal", line, { env: { PORTAL_PASSWORD: password } })).stdout.trim();
}

async function write(value) {
  await eventually(() => client(["put", "greeting", value]));
  greeting = value;
}

/** Waits for the given pods to be the only members, and to agree. Resolves to their member ids. */
async function settled(count, ready = podNames(count)) {
  await shop.updated(count, ready);
  return eventually(async () => {
    const lines = (await client(["member", "list"])).split("\n");
    const rows = lines.map((line) => line.split(", ")).sort((a, b) => a[2].localeCompare(b[2]));
    const voters = rows.map((row) => (row[5] === "false" ? row[2] : "a learner"));
    assert.deepEqual(voters, podNames(count));
    assert.equal(await client(["get", "greeting", "--print-value-only"]), greeting);
    if (ready.length === count) {
      const hashes = (await client(["endpoint", "hashkv", "--cluster"])).split("\n");
      assert.equal(new Set(hashes.map((line) => line.split(", ")[1])).size, 1);
    }
    return rows.map(([id]) => id);
  });
}

/** Resolves to the metrics that the ServiceMonitor would scrape, by job. */
async function scrape() {
  const { selector, endpoints } = (await shop.get("servicemonitor portal")).spec;
  const labels = Object.entries(selector.matchLabels).map((pair) => pair.join("="));
  const jobs = {};
  // An EndpointSlice has the labels of its Service.
  for (const slice of (await shop.get(`endpointslices --selector ${labels}`)).items) {
    const port = slice.ports?.find(({ name }) => name === endpoints[0].port)?.port;
    if (port === undefined) continue;
    const reply = await fetch(`http://${slice.endpoints[0].addresses[0]}:${port}/metrics`);
    jobs[slice.metadata.labels["kubernetes.io/service-name"]] = await reply.text();
  }
  return jobs;
}

/** Waits for a backup of the current revision and for a new restore test. Resolves to the revision. */
async function backedUpAndTested() {
  const sinceSeconds = Date.now() / 1000;
  const { header } = JSON.parse(await eventually(() => client(["get", "greeting", "-w", "json"])));
  await eventually(async () => {
    const text = (await scrape())["portal-backup"];
    const metric = (name) => Number(new RegExp(`^portal_backup_${name} (.*)$`, "m").exec(text)[1]);
    assert.equal(metric("revision"), header.revision);
    assert.ok(metric("restore_test_last_success_timestamp_seconds") > sinceSeconds, text);
    assert.equal(metric("restore_test_failures_total"), 0);
  });
  return header.revision;
}
