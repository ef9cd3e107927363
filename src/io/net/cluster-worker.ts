// Keeps an exclusive listener in the life cycle of a node:cluster worker.
//
// Node manages only the sockets that a worker shares: it reports them to the primary with a
// "listening" event, and closes them when the worker is disconnected. Rolling restarts depend on
// both. They wait for the new worker's event, disconnect the old worker, and wait until it exits,
// which an open listener prevents.

import type { Server } from "node:net";
import { nodeCluster } from "../node-modules.ts";

/**
 * Call this once an exclusive `server` listens. Outside a worker of node:cluster it does nothing.
 */
export function followClusterWorker(server: Server): void {
  const worker = process.send && nodeCluster().worker;
  if (!worker?.isConnected()) return;

  // A worker can have any number of listeners, so each raises the threshold of Node's leak warning.
  // 0 means no threshold.
  const close = () => void server.close();
  if (worker.getMaxListeners() > 0) worker.setMaxListeners(worker.getMaxListeners() + 1);
  worker.once("disconnect", close);
  server.once("close", () => {
    worker.off("disconnect", close);
    if (worker.getMaxListeners() > 1) worker.setMaxListeners(worker.getMaxListeners() - 1);
  });

  // Node has no public way to raise the event, so this is the message that it sends itself. A
  // primary ignores an action that it does not know. The callback discards the error of a channel
  // that has just closed.
  const bound = server.address();
  const place =
    typeof bound === "string"
      ? { addressType: -1, address: bound, port: -1 }
      : {
          addressType: bound?.family === "IPv6" ? 6 : 4,
          address: bound?.address,
          port: bound?.port,
        };
  worker.send({ cmd: "NODE_CLUSTER", act: "listening", ...place }, () => {});
}
