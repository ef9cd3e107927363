// The program of docs/services/inspect.md.
import { Client } from "portal-kv";
import { createClient, defineService, PortalRegistry, Service } from "portal-kv/micro";
import { z } from "zod";

const client = new Client(process.argv[2]);
const registry = new PortalRegistry(client);

import { Debug, debugContract } from "portal-kv/micro";

const debug = new Debug(); // { write: (line) => process.stdout.write(line) } also prints the log
const menu = defineService("menu", { today: { response: z.string() } });
const kitchen = new Service(menu, { today: () => "soup" }, { registry, debug });
await kitchen.start();
debug.log.info("soup is ready", { plates: 12 });

const cook = createClient(menu, { registry });
await cook.today();
const inspector = createClient(debugContract, { registry });
const { requests, errors } = await inspector.stats(undefined, { address: kitchen.address });
console.log(requests, errors); // -> 1 0

await kitchen.stop();
for (const one of [cook, inspector, registry, client]) await one.close();
