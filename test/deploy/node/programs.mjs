// Installs the programs of the Kubernetes node.
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { downloadPackages, needPackages } from "../../../tools/debian-packages.mjs";
import { cached } from "../../platforms/downloads.mjs";
import { condaPrograms } from "../conda.mjs";

export const kubernetesVersion = "1.34.3";

/** Returns the directories that form the node's PATH. The first one holds Helm. */
export function nodePrograms() {
  needPackages({
    buildah: "buildah",
    "ca-certificates": "/etc/ssl/certs/ca-certificates.crt",
    catatonit: "catatonit",
    conntrack: "conntrack",
    "containernetworking-plugins": "/usr/lib/cni/bridge",
    iproute2: "ip",
    iptables: "iptables",
    openssl: "openssl",
    runc: "runc",
  });
  return [
    condaPrograms({ "kubernetes-helm": "4.2.0", coredns: "1.8.4", rclone: "1.73.3" }),
    kubernetesPrograms(kubernetesVersion),
    containerdPrograms(),
    ...["/usr/sbin", "/usr/bin"],
  ];
}

/** Returns the directory that holds kubeadm, kubectl and the servers of a Kubernetes release. */
export const kubernetesPrograms = (version) => condaPrograms({ kubernetes: version });

/** The package is only unpacked. Installing it would start a service and replace Docker's copy. */
function containerdPrograms() {
  const folder = cached("containerd", (cwd) => {
    downloadPackages(["containerd"], cwd);
    execFileSync("dpkg-deb", ["--extract", ...readdirSync(cwd), "."], { cwd });
  });
  return join(folder, "usr/bin");
}
