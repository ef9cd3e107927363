// Runs inside the node. It starts containerd if necessary, and imports the archives in its arguments.
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { eventually, pauseImage, run, startDaemon } from "./cluster.mjs";

assert.ok(process.env.NODE_ADDRESS, "This script must run inside a node. Use dev.mjs.");

// Lowering an OOM score needs CAP_SYS_RESOURCE, and loading an AppArmor profile changes the host.
const config = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
cni.bin_dir = "/usr/lib/cni"
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "${pauseImage}"
`;
const ipam = { type: "host-local", subnet: "10.244.0.0/24" };
const bridge = { type: "bridge", isDefaultGateway: true, hairpinMode: true, ipam };

if (!existsSync("/run/containerd")) {
  const network = { cniVersion: "1.0.0", name: "pods", plugins: [bridge] };
  writeFileSync("/etc/cni/net.d/pods.conflist", JSON.stringify(network));
  writeFileSync("/etc/containerd/config.toml", config);
  startDaemon("containerd", []);
  await eventually(() => run("ctr", ["version"]), 60_000);
}
await Promise.all(
  process.argv.slice(2).map((file) => run("ctr", ["--namespace=k8s.io", "images", "import", file])),
);
