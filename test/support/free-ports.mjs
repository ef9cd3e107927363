// Allocates ports for test servers, which may be killed and restarted on the same port. The ports
// are below the ephemeral range, so an outgoing connection cannot take one during a restart.
import { createServer } from "node:net";

const firstPort = 21_000;
const blocksTotal = 110;
/** Size of a block of ports. A process reserves a block by listening on its first port. */
const portsOfBlock = 100;
/** The ports of the current block that have not been handed out yet. */
let available = [];
let lastAllocation = Promise.resolve();

/**
 * Resolves to unused loopback ports, each of which is handed out only once. Other test processes do
 * not get them while this process runs, even when no server is listening on them.
 */
export function freePorts(count) {
  const ports = lastAllocation.then(() => takePorts(count));
  lastAllocation = ports.catch(() => undefined);
  return ports;
}

async function takePorts(count) {
  const ports = [];
  while (ports.length < count) {
    if (available.length === 0) available = await reserveBlock();
    const port = available.shift();
    const server = await listen(port);
    if (server === undefined) continue;
    await new Promise((resolve) => server.close(resolve));
    ports.push(port);
  }
  return ports;
}

async function reserveBlock() {
  for (let tried = 0; tried < blocksTotal; tried += 1) {
    const block = firstPort + ((process.pid + tried) % blocksTotal) * portsOfBlock;
    const guard = await listen(block);
    if (guard === undefined) continue;
    guard.unref();
    return Array.from({ length: portsOfBlock - 1 }, (_, index) => block + index + 1);
  }
  throw new Error(
    `Cannot reserve ports: other processes hold all blocks from port ${firstPort} upwards`,
  );
}

/** Resolves to a server, or to undefined when the port is taken. */
function listen(port) {
  return new Promise((resolve) => {
    const server = createServer();
    server.on("error", () => resolve(undefined));
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
