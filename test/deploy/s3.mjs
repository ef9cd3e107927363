// The part for S3: backups to SeaweedFS, which verifies signatures, and restores from it. The checks
// are in s3-checks.mjs. They run with the servers in namespaces that have only a loopback interface.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { condaPrograms } from "./conda.mjs";

const checkTimeoutMs = 180_000;

export function download() {
  needPackages({ iproute2: "ip", openssl: "openssl", bubblewrap: "bwrap" });
  return condaPrograms({ seaweedfs: "4.18" });
}

export async function run({ checks, folder }) {
  const script = join(import.meta.dirname, "s3-checks.mjs");
  const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const command = [process.execPath, script, join(download(), "weed"), folder];
  const child = spawn("unshare", [...namespaces, ...command], {
    stdio: ["ignore", "inherit", "inherit", "ipc"],
  });
  const exited = once(child, "exit");
  const ask = async (question) => {
    child.send(question);
    const [reply] = await Promise.race([once(child, "message"), exited]);
    if (reply?.isDone) return reply.result;
    throw new Error(reply?.error ?? "the process that runs the checks has exited");
  };
  try {
    for (const name of await ask({})) {
      // Each check builds on the backups of the earlier ones.
      if (!(await checks.check(`s3: ${name}`, () => ask({ name }), checkTimeoutMs))) break;
    }
  } finally {
    child.kill("SIGKILL");
    await exited;
  }
}
