// Installs the programs of the Kubernetes node.
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { downloadPackages, needPackages } from "../../../tools/debian-packages.mjs";
import { cached } from "../../platforms/downloads.mjs";
import { condaPrograms } from "../conda.mjs";
import { packagesFor } from "../packages.mjs";

export const kubernetesVersion = "1.34.3";

/** Returns the directories that form the node's PATH. */
export function nodePrograms() {
  needPackages(packagesFor.node);
  return [
    helmPrograms(),
    kubernetesPrograms(kubernetesVersion),
    containerdPrograms(),
    ...["/usr/sbin", "/usr/bin"],
  ];
}

/** Returns the directory that holds Helm, CoreDNS and rclone. */
export const helmPrograms = () =>
  condaPrograms({ "kubernetes-helm": "4.2.0", coredns: "1.8.4", rclone: "1.73.3" });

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
