// Checks that this machine can run a node, and records the state that a node must not change.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { basename } from "node:path";
import { nodePrograms } from "./programs.mjs";

/** The kernel would load these on first use, which would change the host. */
const kernelModules = `br_netfilter ipt_REJECT ip6t_REJECT nf_conntrack_netlink nft_chain_nat
  nft_compat overlay veth xt_MASQUERADE xt_addrtype xt_comment xt_conntrack xt_mark xt_nat xt_nfacct
  xt_statistic xt_tcpudp`.split(/\s+/);
/** The kernel changes these sysctls itself. */
const volatileSysctls = /ns_last_pid|perf_event_max_sample_rate|tcp_fastopen_key/;
const kubernetesPaths = `/etc/cni/net.d /etc/containerd /etc/hosts /etc/kubernetes /etc/resolv.conf
  /opt/containerd /run/containerd /usr/libexec/kubernetes /var/lib/cni /var/lib/containerd
  /var/lib/etcd /var/lib/kubelet /var/lib/volumes /var/log/pods`.split(/\s+/);

export function requireSuitableHost() {
  const refuse = (reason) => {
    throw new Error(`Cannot start a Kubernetes node: ${reason}`);
  };
  if (process.platform !== "linux" || process.arch !== "x64" || process.getuid() !== 0)
    refuse("it needs root on x86-64 Linux.");
  if (existsSync("/sys/fs/cgroup/cgroup.controllers")) {
    refuse(
      "this machine uses cgroup v2, and the test supports only v1. " +
        "Use a machine that was booted with systemd.unified_cgroup_hierarchy=0, " +
        "or set PORTAL_SKIP_KUBERNETES_NODE=1.",
    );
  }
  const load = `modprobe --all ${kernelModules.join(" ")}`;
  if (existsSync("/proc/modules") && lines(`${load} --dry-run --verbose`).length > 0)
    refuse(`it needs kernel modules that are not loaded. Run: ${load}`);
}

/** Returns the host's settings, and whatever remains of the node that ran in `folder`. */
export function hostState(folder) {
  // This installs iptables and ip.
  nodePrograms();
  // Other programs create mounts and cgroups too, so only those that a node could make count.
  const isOfNode = (line) =>
    (folder !== undefined && line.includes(basename(folder))) ||
    (/kube|containerd|cni-|\/proc\/sys/.test(line) && !line.includes("portal-node-"));
  const sysctls = lines("find /proc/sys -type f -perm -644 -exec grep -H '' {} +");
  return {
    sysctls: sysctls.filter((line) => !volatileSysctls.test(line)),
    modules: lines("ls /sys/module"),
    mounts: readFileSync("/proc/self/mounts", "utf8").split("\n").filter(isOfNode),
    cgroups: lines("find /sys/fs/cgroup -type d").filter(isOfNode),
    firewall: lines("{ iptables-save; ip6tables-save; } | grep -v '^#' | sed 's/ \\[.*\\]$//'"),
    network: lines("ip -brief link; ip route"),
    files: [...kubernetesPaths, folder ?? ""]
      .filter(existsSync)
      .map((path) => `${path} ${statSync(path).mtimeMs}`),
  };
}

function lines(script) {
  return spawnSync("sh", ["-c", script], { encoding: "utf8" }).stdout.split("\n").filter(Boolean);
}
