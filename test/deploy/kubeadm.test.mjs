// Converts a real kubeadm cluster from etcd to Portal, upgrades it, and returns to etcd.
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { binary } from "../interop/binaries.mjs";
import { newRelease, oldRelease } from "./kubeadm/releases.mjs";
import { describeOnNode } from "./node/describe-on-node.mjs";
import { kubernetesArchives, programArchive } from "./node/images.mjs";
import { packagesFor } from "./packages.mjs";

describeOnNode(join(import.meta.dirname, "kubeadm/conversion.mjs"), { isBare: true, prepare });

/** Returns the images and programs that the node lacks by default. */
function prepare() {
  needPackages({ ...packagesFor.node, ...packagesFor.kubeadm });
  const archives = [
    ...kubernetesArchives(oldRelease.version),
    ...[oldRelease, newRelease].map(({ etcd, etcdImage }) =>
      programArchive(etcdImage, { etcd: binary(`etcd-${etcd}`) }),
    ),
  ];
  return { archives, programs: { etcdutl: binary(`etcdutl-${newRelease.etcd}`) } };
}
