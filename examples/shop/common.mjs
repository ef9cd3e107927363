// What every program of the shop opens. Portal is its database too, so that there is nothing else to install.
import { Client } from "portal-kv";
import { createLogger, PortalRegistry } from "portal-kv/micro";

export const client = new Client({ endpoints: process.argv[2] ?? "127.0.0.1:2379" });
export const database = client.namespace("/shop/");
export const registry = new PortalRegistry(client);
export const log = createLogger({
  level: "info",
  format: "console",
  write: (line) => process.stdout.write(line),
  now: Date.now,
});

/** The client last: the others say good-bye through it. */
export async function close(...opened) {
  for (const one of [...opened, registry, client]) await one.close();
}
