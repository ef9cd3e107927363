// Confirms each order. The instances share the work, and orders placed while none is running wait
// for the next one to start.
import { Events, PortalTopics } from "portal-kv/micro";
import { client, close, database, log } from "./common.mjs";
import { orderPlaced } from "./contracts.mjs";

const topics = new PortalTopics(client);
const placed = new Events({ topics, log }).consume(orderPlaced, {
  group: "mail",
  from: "beginning",
});

const running = placed.run(async ({ value: { id, email, placedAt } }) => {
  // An event can be delivered twice.
  if (await database.get(`mailed/${id}`)) return;
  log.info("mail sent", { order: id, to: email, day: placedAt.toDateString() });
  await database.put(`mailed/${id}`, email);
});
log.info("serving");
await running;
await close(topics);
