// Drives the npm client etcd3. ../driver.mjs describes the protocol.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Etcd3 } from "etcd3";
import { ConnectionPool } from "etcd3/lib/connection-pool.js";

/**
 * The client renews after a third of the TTL, and moves when a member that is cut off fails that renewal
 * after 7 s. With a TTL of 10 s, the load during the first renewal would decide whether that is in time.
 */
const ttlSeconds = 12;
/** @type {Map<string, Etcd3>} */
const clients = new Map();
/** @type {Record<string, (key: string, endpoints: string[]) => Promise<unknown>>} */
const commands = {
  async open(key, endpoints) {
    const client = new Etcd3({ hosts: endpoints.toReversed() });
    const lease = client.lease(ttlSeconds);
    lease.on("lost", (error) => console.log(`${key} lease-lost ${error}`));
    // If the fault caught the first renewal on one server only, the two leases would have different
    // schedules, and chance would decide which of them survives.
    const [leaseId] = await Promise.all([lease.grant(), once(lease, "keepaliveSucceeded")]);
    console.log(`${key} lease ${leaseId}`);
    const watcher = await client.watch().key(key).create();
    watcher.on("put", () => console.log(`${key} event`));
    for (const event of ["error", "end"])
      watcher.on(event, (error) => console.log(`${key} watch-ended ${error}`));
    clients.set(key, client);
  },
  write: (key) => clients.get(key).put(key).value("value").exec(),
  read: (key) => clients.get(key).get(key).exec(),
};

// The client then tries its hosts from the last to the first, instead of in a random order.
ConnectionPool.deterministicOrder = true;

for await (const line of createInterface(process.stdin)) {
  const [id, command, key, ...endpoints] = line.split(" ");
  commands[command](key, endpoints).then(
    () => console.log(`${id} ok`),
    (error) => console.log(`${id} error ${error}`),
  );
}
process.exit();
