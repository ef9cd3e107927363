// Runs a scenario inside the node, and sends each step's result to node.mjs. A failure comes with the
// pods, the events and the logs.
import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect, promisify } from "node:util";

const stepTimeoutMs = 600_000;
// The logs are read from files, because the API server may be down.
const diagnose = `exec 2>&1
  timeout 20 kubectl get pods,pvc --all-namespaces --output=wide
  timeout 20 kubectl events --all-namespaces | tail -n 40
  tail -n 5 /var/log/*.log /var/log/pods/kube-system_kube-*/*/*.log | cut -c 1-300
  find /var/log/pods -name '*.log' ! -path '*/kube-system_kube-*' -exec tail -v -n 25 {} + | cut -c 1-600`;

const send = promisify(process.send.bind(process));
const [scenario, pattern] = process.argv.slice(2);
const { steps } = await import(scenario);
for (const [name, step] of Object.entries(steps)) {
  if (!new RegExp(pattern).test(name)) continue;
  try {
    await Promise.race([step(), timeOut()]);
    await send({ name });
  } catch (error) {
    await send({ name, error: `${inspect(error)}\n${spawnSync("sh", ["-c", diagnose]).stdout}` });
    process.exit(1);
  }
}
process.exit();

async function timeOut() {
  await sleep(stepTimeoutMs);
  throw new Error(`the step timed out after ${stepTimeoutMs} ms`);
}
