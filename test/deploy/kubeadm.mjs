// The part for kubeadm. It converts a real cluster from etcd to Portal, upgrades it, and returns to etcd.
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { binary } from "../interop/binaries.mjs";
import { newRelease, oldRelease } from "./kubeadm/releases.mjs";
import { kubernetesArchives, programArchive } from "./node/images.mjs";
import { download as downloadNode, runOnNode } from "./node/node.mjs";

/** Returns the archives of the images that the node lacks by default. */
export function download() {
  downloadNode();
  needPackages({ curl: "curl", procps: "pgrep" });
  return [
    ...kubernetesArchives(oldRelease.version),
    ...[oldRelease, newRelease].map(({ etcd, etcdImage }) =>
      programArchive(etcdImage, { etcd: binary(`etcd-${etcd}`) }),
    ),
  ];
}

export function run(context) {
  const scenario = join(import.meta.dirname, "kubeadm/conversion.mjs");
  const programs = { etcdutl: binary(`etcdutl-${newRelease.etcd}`) };
  return runOnNode(context, "kubeadm", scenario, { archives: download(), programs, isBare: true });
}
