// The scenario that prepares a node for workloads: a cluster whose store is Portal, with Services,
// DNS, volumes and an S3 server.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  apply,
  eventually,
  kubectl,
  nodeAddress,
  portalEtcdImage,
  s3,
  startDaemon,
} from "./cluster.mjs";
import { initCluster, podSubnet } from "./init-cluster.mjs";
import { kubernetesVersion } from "./programs.mjs";

const volumeCount = 40;

export const steps = {
  "kubeadm init succeeds with Portal in the place of etcd": async () => {
    const { repository, tag } = portalEtcdImage;
    // On a busy machine, these components would lose their leases and restart.
    const withoutElection = { extraArgs: [{ name: "leader-elect", value: "false" }] };
    await initCluster(kubernetesVersion, {
      etcd: { local: { imageRepository: dirname(repository), imageTag: tag } },
      controllerManager: withoutElection,
      scheduler: withoutElection,
    });
    assert.match(await (await fetch("http://127.0.0.1:2381/metrics")).text(), /^portal_/m);
  },
  "the cluster has Services, DNS, volumes and an S3 server": () =>
    Promise.all([startNetwork(), createVolumes(), startS3()]),
};

async function startNetwork() {
  const { KUBECONFIG } = process.env;
  // Zero leaves a setting as it is.
  const untouched = ["max-per-core", "tcp-timeout-established", "tcp-timeout-close-wait"];
  startDaemon("kube-proxy", [
    ...[`--kubeconfig=${KUBECONFIG}`, `--cluster-cidr=${podSubnet}`, "--oom-score-adj=0"],
    ...untouched.map((name) => `--conntrack-${name}=0`),
  ]);
  const context = (await kubectl("config", "current-context")).trim();
  // The TTL and the cache are those of kubeadm's CoreDNS, so that stale records occur here too.
  const corefile = `. {
    bind ${nodeAddress}
    cache 30
    kubernetes cluster.local in-addr.arpa ip6.arpa {
      kubeconfig ${KUBECONFIG} ${context}
      ttl 30
    }
  }`;
  writeFileSync("Corefile", corefile);
  startDaemon("coredns", []);
  const service = "--server=https://kubernetes.default.svc.cluster.local";
  await eventually(() => kubectl(service, "--request-timeout=3s", "get", "--raw=/readyz"));
}

/** Each volume is used once, so a new claim always gets an empty one. */
function createVolumes() {
  const annotations = { "storageclass.kubernetes.io/is-default-class": "true" };
  const storageClass = {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name: "local", annotations },
    provisioner: "kubernetes.io/no-provisioner",
    volumeBindingMode: "WaitForFirstConsumer",
  };
  const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "Exists" }];
  const volumes = Array.from({ length: volumeCount }, (_, index) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `volume-${index}` },
    spec: {
      storageClassName: "local",
      accessModes: ["ReadWriteOnce"],
      capacity: { storage: "100Gi" },
      local: { path: `/var/lib/volumes/volume-${index}` },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    },
  }));
  for (const { spec } of volumes) mkdirSync(spec.local.path);
  return apply(storageClass, ...volumes);
}

async function startS3() {
  mkdirSync(join(s3.folder, s3.bucket), { recursive: true });
  const key = `--auth-key=${s3.accessKeyId},${s3.secretAccessKey}`;
  startDaemon("rclone", ["serve", "s3", s3.folder, `--addr=${new URL(s3.endpoint).host}`, key]);
  await eventually(() => fetch(s3.endpoint));
}
