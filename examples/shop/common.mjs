// Opens the connections that every shop program needs. Portal also serves as the database, so there
// is nothing else to install.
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

/** Closes the client last, because the other objects use it to deregister. */
export async function close(...opened) {
  for (const one of [...opened, registry, client]) await one.close();
}
