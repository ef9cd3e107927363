// Lints and renders the Helm chart, and then runs it against a real Kubernetes control plane.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { checkTemplates } from "./chart/templates.mjs";
import { condaPrograms } from "./conda.mjs";
import { packaged } from "./packaged.mjs";

export function download() {
  needPackages({ iproute2: "ip", openssl: "openssl", "util-linux": "setpriv" });
  return condaPrograms({ "kubernetes-helm": "4.2.0", "kubernetes-server": "1.34.3" });
}

export async function run({ checks, folder }) {
  const programs = download();
  await checkTemplates(checks, join(programs, "helm"), folder);

  // The namespaces have no route to the outside, and all of their processes end with the script.
  const namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const script = [process.execPath, join(root, "test/deploy/chart/life-cycle.mjs")];
  const child = spawn("unshare", [...namespaces, ...script, folder, packaged()], {
    env: { PATH: `${programs}:${process.env.PATH}`, HOME: folder },
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.on("exit", () => child.kill("SIGKILL"));
  const exited = once(child, "exit");
  for await (const line of createInterface(child.stdout)) {
    const { name, error } = JSON.parse(line);
    await checks.check(`chart: ${name}`, () => error && Promise.reject(error));
  }
  const [status] = await exited;
  if (status !== 0) throw new Error(`life-cycle.mjs exited with ${status}`);
}
