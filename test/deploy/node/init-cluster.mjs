// Creates the cluster inside the node. There is no systemd, so this file also starts the kubelet.
import { accessSync, writeFileSync } from "node:fs";
import { eventually, kubectl, nodeAddress, registry, run, startDaemon } from "./cluster.mjs";
import { kubernetesPrograms } from "./programs.mjs";

export const podSubnet = "10.244.0.0/16";
const kubeletFile = "/var/lib/kubelet/config.yaml";
const criSocket = "unix:///run/containerd/containerd.sock";

const kubeletConfiguration = {
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  kind: "KubeletConfiguration",
  cgroupDriver: "cgroupfs",
  clusterDNS: [nodeAddress],
  containerRuntimeEndpoint: criSocket,
  // The defaults need CAP_SYS_RESOURCE.
  maxOpenFiles: 4096,
  oomScoreAdj: 0,
  // The host's swap and free space must not matter.
  failSwapOn: false,
  evictionHard: { "imagefs.available": "0%", "nodefs.available": "0%" },
  imageGCHighThresholdPercent: 100,
  // These shorten the waits for a changed ConfigMap and for a container's restart.
  syncFrequency: "10s",
  featureGates: { KubeletCrashLoopBackOffMax: true },
  crashLoopBackOff: { maxContainerRestartPeriod: "10s" },
};

/** Runs `kubeadm init`, with `settings` in its ClusterConfiguration, until the node is ready. */
export async function initCluster(kubernetesVersion, settings) {
  const env = { PATH: `${kubernetesPrograms(kubernetesVersion)}:${process.env.PATH}` };
  const apiVersion = "kubeadm.k8s.io/v1beta4";
  const documents = [
    {
      apiVersion,
      kind: "InitConfiguration",
      localAPIEndpoint: { advertiseAddress: nodeAddress },
      nodeRegistration: { criSocket, imagePullPolicy: "Never", taints: [] },
      skipPhases: ["addon"],
    },
    {
      apiVersion,
      kind: "ClusterConfiguration",
      kubernetesVersion,
      imageRepository: registry,
      networking: { podSubnet },
      ...settings,
    },
    kubeletConfiguration,
  ];
  writeFileSync("kubeadm.yaml", documents.map((each) => JSON.stringify(each)).join("\n---\n"));
  const ignored = "--ignore-preflight-errors=SystemVerification,Service-Kubelet";
  const words = ["init", "--config=kubeadm.yaml", ignored];
  await Promise.all([run("kubeadm", words, { env }), startKubelet(env)]);
  await kubectl("wait", "node/node1", "--for=condition=Ready", "--timeout=3m");
  await eventually(() => kubectl("get", "serviceaccount/default"));
}

async function startKubelet(env) {
  await eventually(() => accessSync(kubeletFile));
  const kubeconfig = "--kubeconfig=/etc/kubernetes/kubelet.conf";
  startDaemon("kubelet", [`--config=${kubeletFile}`, kubeconfig, `--node-ip=${nodeAddress}`], env);
}
