// Starts a real etcd on free loopback ports, which a test can kill and restart. Stopping it removes
// its data directory.
import { startEtcd as startServer } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";

export async function startEtcd() {
  const first = await startServer({ binary: binary("etcd") });
  const { endpoint, dataDir, port, peerPort } = first;
  let server = first;
  return {
    endpoint,
    async killAndRestart() {
      await server.kill();
      server = await startServer({ binary: binary("etcd"), dataDir, port, peerPort });
    },
    async stop() {
      await server.kill();
      // The first server created the data directory, and removes it.
      await first.stop();
    },
  };
}
