// The scenario that follows docs/operate/kubeadm.md. It runs the commands of that page's numbered steps.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { connect } from "node:tls";
import { parse, stringify } from "yaml";
import { root } from "../../../tools/support.mjs";
import {
  eventually,
  get,
  kubectl,
  nodeAddress,
  pauseImage,
  portalEtcdImage,
  portalImage,
  registry,
  run,
} from "../node/cluster.mjs";
import { initCluster } from "../node/init-cluster.mjs";
import { newRelease, oldRelease } from "./releases.mjs";
import { checkWorkload } from "./workload.mjs";

const manifest = "/etc/kubernetes/manifests/etcd.yaml";
const image = `${portalEtcdImage.repository}:${portalEtcdImage.tag}`;
const variables = {
  PORTAL_IMAGE: image,
  ETCD_IMAGE: newRelease.etcdImage,
  NAME: "node1",
  PEER_URL: `https://${nodeAddress}:2380`,
  MEMBERS: `node1=https://${nodeAddress}:2380`,
};
/** The node has no CoreDNS Deployment, and its kernel may not publish its configuration. */
const ignoredChecks = ["CoreDNSMigration", "CoreDNSUnsupportedPlugins", "SystemVerification"];
const [convert] = commandsOf("Convert a cluster");
const [stopApiServer, stopPortal, save, restore] = commandsOf("Return to etcd from a snapshot");

export const steps = {
  "kubeadm init creates a cluster on etcd 3.5": async () => {
    await tag(pauseImage, `${registry}/pause:3.10`);
    await initCluster(oldRelease.version);
    await checkStage("etcd", oldRelease.etcdImage);
  },
  "changing the image converts it to Portal": async () => {
    await shell(convert);
    await checkStage("converted", image);
  },
  "changing the image back leaves the data untouched": async () => {
    await shell(stopPortal);
    const hashes = () => shell("find /var/lib/etcd -type f -exec sha256sum {} + | sort");
    const before = await hashes();
    await shell(`sed "s|${image}|${oldRelease.etcdImage}|" /etc/kubernetes/etcd.yaml >${manifest}`);
    await etcdPanics(oldRelease);
    assert.equal(await hashes(), before);
  },
  "an upgrade that installs etcd's image rolls back to Portal": async () => {
    const lowImage = `${portalEtcdImage.repository}:${portalImage.tag}`;
    await tag(image, lowImage);
    await shell(convert, { PORTAL_IMAGE: lowImage });
    await checkStage("low-tag", lowImage);
    const stderr = /rolled the state back to pre-upgrade state/;
    // The kubelet needs about 40 s to replace the pod.
    const upgrading = upgrade({ upgradeManifests: "70s" });
    await Promise.all([assert.rejects(upgrading, { stderr }), etcdPanics(newRelease)]);
    await checkStage("rolled-back", lowImage);
  },
  "with the image in its configuration, kubeadm upgrades Kubernetes and Portal": async () => {
    await configure({ imageRepository: dirname(image), imageTag: portalEtcdImage.tag });
    const ignore = `--ignore-preflight-errors=${ignoredChecks}`;
    const plan = await run("kubeadm", ["upgrade", "plan", `v${newRelease.version}`, ignore]);
    assert.match(plan.stdout, new RegExp(`kubeadm upgrade apply v${newRelease.version}`));
    assert.match((await upgrade()).stdout, /Component "etcd" upgraded successfully/);
    await checkStage("upgraded", image);
    assert.match(await kubectl("get", "--raw=/version"), new RegExp(`"v${newRelease.version}`));
  },
  "without the image in its configuration, an upgrade keeps Portal": async () => {
    await configure({});
    const { stdout, stderr } = await upgrade();
    assert.match(stdout + stderr, /Skipping etcd upgrade/);
    await checkStage("skipped", image);
  },
  "Portal serves renewed certificates without a restart": async () => {
    const [serial, pid] = [await servedSerial(), await shell("pgrep -x etcd")];
    await run("kubeadm", ["certs", "renew", "all"]);
    const renewed = new X509Certificate(readPki("server.crt")).serialNumber;
    assert.notEqual(renewed, serial);
    await eventually(async () => assert.equal(await servedSerial(), renewed), 30_000);
    assert.equal(await shell("pgrep -x etcd"), pid);
    await checkStage("renewed", image);
  },
  "the cluster returns to etcd 3.6, although each step is repeated": async () => {
    await assert.rejects(shell(save), /a running member or another command is using it/);
    for (const command of [stopApiServer, stopPortal, save]) {
      await shell(command);
      await shell(command);
    }
    // This attempt stops after it has replaced the directory.
    await assert.rejects(shell(`sync() { exit 9; }\n${restore}`), { code: 9 });
    await shell(restore);
    await checkStage("returned", newRelease.etcdImage);
    await assert.rejects(shell(restore), /etcd.yaml: No such file/);
  },
  "etcd 3.6 converts to Portal too": async () => {
    await shell(convert);
    await checkStage("converted-again", image);
  },
};

/** Returns the shell commands of the numbered steps in a section of the manual. */
function commandsOf(heading) {
  const sections = readFileSync(join(root, "docs/operate/kubeadm.md"), "utf8").split("\n## ");
  const section = sections.find((text) => text.startsWith(heading));
  return [...section.matchAll(/^ +```sh\n(.*?)```/gms)].map(([, command]) => command);
}

async function shell(command, env) {
  return (await run("bash", ["--norc", "-c", command], { env: { ...variables, ...env } })).stdout;
}

function tag(...names) {
  return run("ctr", ["--namespace=k8s.io", "images", "tag", "--force", ...names]);
}

async function checkStage(stage, expectedImage) {
  await eventually(async () => {
    const { spec, status } = await get("pod/etcd-node1", "--namespace=kube-system");
    assert.equal(spec.containers[0].image, expectedImage);
    assert.ok(status.containerStatuses[0].ready, "the store's pod is not ready");
  });
  await checkWorkload(stage);
}

function etcdPanics({ etcd }) {
  const logs = `grep -l '"etcd-version":"${etcd}' /var/log/pods/kube-system_etcd-*/etcd/*`;
  return eventually(() => shell(`${logs} | xargs grep 'invalid freelist page'`));
}

/** Replaces the image settings in the cluster's ClusterConfiguration. */
async function configure(settings) {
  const configMap = ["configmap/kubeadm-config", "--namespace=kube-system"];
  const configuration = parse((await get(...configMap)).data.ClusterConfiguration);
  configuration.etcd.local = { dataDir: "/var/lib/etcd", ...settings };
  const data = { ClusterConfiguration: stringify(configuration) };
  await kubectl("patch", ...configMap, `--patch=${JSON.stringify({ data })}`);
}

function upgrade(timeouts) {
  const apply = {
    kubernetesVersion: `v${newRelease.version}`,
    imagePullPolicy: "Never",
    ignorePreflightErrors: ignoredChecks,
    skipPhases: ["addon"],
  };
  const header = { apiVersion: "kubeadm.k8s.io/v1beta4", kind: "UpgradeConfiguration" };
  writeFileSync("upgrade.yaml", stringify({ ...header, apply, timeouts }));
  return run("kubeadm", ["upgrade", "apply", "--config=upgrade.yaml"], { input: "y\n" });
}

function readPki(name) {
  return readFileSync(`/etc/kubernetes/pki/etcd/${name}`);
}

async function servedSerial() {
  const files = ["ca.crt", "healthcheck-client.crt", "healthcheck-client.key"];
  const [ca, cert, key] = files.map(readPki);
  const socket = connect({ host: "127.0.0.1", port: 2379, ca, cert, key });
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerX509Certificate();
  socket.destroy();
  return serialNumber;
}
