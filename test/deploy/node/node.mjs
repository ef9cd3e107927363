// Runs a real Kubernetes node, with containerd, a kubelet and kubeadm, in namespaces of this machine.
// A scenario is a module that runs inside the node and exports `steps`, which maps names to
// functions. It uses the helpers in cluster.mjs. dev.mjs keeps a node running while you write one.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { on, once } from "node:events";
import { mkdirSync, mkdtempSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { nodeAddress } from "./cluster.mjs";
import { hostState, requireSuitableHost } from "./host.mjs";
import { buildInputs, kubernetesArchives, portalArchives } from "./images.mjs";
import { kubernetesVersion, nodePrograms } from "./programs.mjs";

const here = (name) => join(import.meta.dirname, name);
/** The scenario that creates a cluster on Portal, with DNS, volumes and S3. */
export const defaultSetup = here("setup.mjs");

/** Installs what a node needs, and returns the directory that holds Helm. */
export function download() {
  buildInputs();
  return nodePrograms()[0];
}

/**
 * Runs a scenario on a new node, and reports each step as a check of `part`. `archives` names more
 * images to import, and `programs` maps more commands to their files. With `isBare`, the scenario
 * must create the cluster itself.
 */
export async function runOnNode({ checks }, part, scenario, { isBare, ...extras } = {}) {
  if (process.env.PORTAL_SKIP_KUBERNETES_NODE === "1")
    return checks.skip(`${part}: the checks on a node`, "PORTAL_SKIP_KUBERNETES_NODE is set");
  const check = (name, body) => checks.check(`${part}: ${name}`, body);
  const before = hostState();
  const node = await startNode(extras);
  try {
    if (isBare || (await runSteps(node, check, defaultSetup)))
      await runSteps(node, check, scenario);
    await runSteps(node, check, here("isolation.mjs"));
  } finally {
    await node.stop();
  }
  await check("the node leaves the host unchanged", () =>
    assert.deepEqual(hostState(node.folder), before),
  );
}

/** Starts a node with containerd and the images. It stops when this process exits in any way. */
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
  const options = { env, detached: true, stdio: ["pipe", "pipe", "inherit"] };
  // Bash would read ~/.bashrc, because its standard input is a socket.
  const supervisor = spawn("bash", ["--norc", here("supervise.sh"), folder], options);
  const exited = once(supervisor, "exit");
  const [line] = await Promise.race([once(supervisor.stdout, "data"), exited]);
  if (!Buffer.isBuffer(line)) throw new Error("Cannot start the node. See the message above.");
  const stop = async () => {
    supervisor.stdin.destroy();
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

/** Runs the steps whose names match `pattern` until one fails. Resolves to whether all passed. */
export async function runSteps(node, check, scenario, pattern = "") {
  const command = ["node", here("run-steps.mjs"), scenario, pattern];
  const child = enter(node, command, ["ignore", "inherit", "inherit", "ipc"]);
  let hasPassed = true;
  for await (const [{ name, error }] of on(child, "message", { close: ["close"] }))
    hasPassed = await check(name, () => error && Promise.reject(error));
  if (hasPassed && child.exitCode !== 0)
    throw new Error(`${scenario} exited with ${child.exitCode ?? child.signalCode}`);
  return hasPassed;
}
