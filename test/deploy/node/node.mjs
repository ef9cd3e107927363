// Runs a real Kubernetes node, with containerd, a kubelet and kubeadm, in namespaces of this machine.
// A scenario (see step-runner.mjs) runs inside the node, and uses the helpers in cluster.mjs. dev.mjs
// keeps a node running while you write one.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { root } from "../../../tools/support.mjs";
import { StepRunner } from "../step-runner.mjs";
import { nodeAddress } from "./cluster.mjs";
import { requireSuitableHost } from "./host.mjs";
import { kubernetesArchives, portalArchives } from "./images.mjs";
import { kubernetesVersion, nodePrograms } from "./programs.mjs";

const here = (name) => join(import.meta.dirname, name);
/** The scenario that creates a cluster on Portal, with DNS, volumes and S3. */
export const defaultSetup = here("setup.mjs");

/**
 * Starts a node with containerd and the images. It stops when this process exits in any way.
 * `archives` names more images to import, and `programs` maps more commands to their files.
 */
export async function startNode({ archives = [], programs } = {}) {
  const node = await bootNode(programs);
  try {
    const defaults = [...portalArchives(node.folder), ...kubernetesArchives(kubernetesVersion)];
    await importImages(node, new Set([...defaults, ...archives]));
    return node;
  } catch (error) {
    await node.stop();
    throw error;
  }
}

/** Creates a node's namespaces, in which nothing runs yet. */
async function bootNode(programs) {
  requireSuitableHost();
  const directories = nodePrograms();
  const folder = mkdtempSync(join(tmpdir(), "portal-node-"));
  const env = {
    PATH: [join(folder, "bin"), ...directories].join(":"),
    HOME: join(folder, "home"),
    TMPDIR: join(folder, "tmp"),
    KUBECONFIG: "/etc/kubernetes/super-admin.conf",
    NODE_ADDRESS: nodeAddress,
  };
  mkdirSync(join(folder, "bin"));
  const links = { node: process.execPath, portal: join(root, "bin/portal.cjs"), ...programs };
  for (const [name, path] of Object.entries(links)) symlinkSync(path, join(folder, "bin", name));
  // The supervisor must outlive this process. Test runners kill by process group, ancestry and
  // TMPDIR, so it shares none of these. Without --norc, Bash would read ~/.bashrc, because its
  // standard input is a socket.
  const script = 'bash --norc "$0" "$1" <&3 >&3 3>&- &';
  const supervisor = spawn("/bin/sh", ["-c", script, here("supervise.sh"), folder], {
    env: { ...env, TMPDIR: undefined },
    detached: true,
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  }).stdio[3];
  const exited = once(supervisor, "close");
  const [line] = await Promise.race([once(supervisor, "data"), exited]);
  if (!Buffer.isBuffer(line)) throw new Error("Cannot start the node. See the message above.");
  const stop = async () => {
    supervisor.end();
    await exited;
  };
  return { pid: Number(line), folder, env, stop };
}

/** Starts a command in the node's namespaces and cgroups. */
export function enter({ pid, env }, command, stdio = "inherit") {
  const script = 'for f in /sys/fs/cgroup/*/cgroup.procs; do echo 0 >$f; done; cd; exec "$@"';
  const words = [`--target=${pid}`, "--all", "sh", "-ec", script, "sh", ...command];
  return spawn("nsenter", words, { env, stdio });
}

export async function importImages(node, archives) {
  const [status] = await once(
    enter(node, ["node", here("import-images.mjs"), ...archives]),
    "exit",
  );
  if (status !== 0) throw new Error("Cannot import the images. See the message above.");
}

/** Returns a runner for the scenario at the given path, whose steps run inside the node. */
export function stepRunnerIn(node, scenario) {
  return new StepRunner(scenario, (command, stdio) => enter(node, command, stdio));
}

/** Resolves to the node's pods, events and logs. */
export function diagnose(node) {
  // The logs are read from files, because the API server may be down.
  const script = `exec 2>&1
    timeout 20 kubectl get pods,pvc --all-namespaces --output=wide
    timeout 20 kubectl events --all-namespaces | tail -n 40
    tail -n 5 /var/log/*.log /var/log/pods/kube-system_kube-*/*/*.log | cut -c 1-300
    find /var/log/pods -name '*.log' ! -path '*/kube-system_kube-*' -exec tail -v -n 25 {} + | cut -c 1-600`;
  return text(enter(node, ["sh", "-c", script], ["ignore", "pipe", "inherit"]).stdout);
}
