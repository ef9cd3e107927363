// RUNTIME client-only.mjs ENDPOINT
import { Client } from "portal-kv";

const client = new Client({ endpoints: process.argv[2] });
client
  .put("a", "done")
  .then(() => client.get("a"))
  .then(({ text }) => console.log(text));
