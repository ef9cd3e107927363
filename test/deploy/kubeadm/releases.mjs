// The Kubernetes releases before and after the upgrade, with the etcd that their kubeadm installs.
import { registry } from "../node/cluster.mjs";
import { kubernetesVersion } from "../node/programs.mjs";

export const oldRelease = {
  version: "1.33.4",
  etcd: "3.5",
  etcdImage: `${registry}/etcd:3.5.21-0`,
};
export const newRelease = {
  version: kubernetesVersion,
  etcd: "3.6",
  etcdImage: `${registry}/etcd:3.6.5-0`,
};
