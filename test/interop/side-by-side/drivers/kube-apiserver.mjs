// Drives a Kubernetes API server with the interface of ../driver.mjs. A write creates a ConfigMap.
import { createInterface } from "node:readline";
import { configMaps, startApiServerOn } from "../../api-server.mjs";

/**
 * The API server uses only `endpoint`, as under kubeadm.
 * @type {import("../clients.mjs").Client["start"]}
 */
export async function startApiServerDriver(defer, endpoint) {
  const send = await startApiServerOn([endpoint], defer);
  let [hasExited, writes] = [false, 0];
  send.server.exited.then(() => {
    hasExited = true;
  });
  return {
    async open(key, _endpoints, onNotice) {
      await send("POST", configMaps, { metadata: { name: key } });
      const watch = await send.stream("GET", `${configMaps}?watch=1&labelSelector=key=${key}`);
      createInterface(watch)
        .on("line", (line) => onNotice(line.includes('"ADDED"') ? "event" : "watch-ended", line))
        .on("error", ({ message }) => onNotice("watch-ended", message))
        .on("close", () => onNotice("watch-ended", "the response ended"));
    },
    async call(command, key) {
      if (command === "read") await send("GET", `${configMaps}/${key}`);
      else await send("POST", configMaps, { metadata: { name: `${++writes}`, labels: { key } } });
    },
    checkRunning() {
      if (hasExited) throw new Error(`kube-apiserver exited:\n${send.server.output.slice(-4_000)}`);
    },
  };
}
