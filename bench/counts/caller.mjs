// The application whose calls are counted: caller.mjs CHECKOUT ENDPOINT. Its parent names each workload to run.
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const [checkout, endpoint] = process.argv.slice(2);
const { Client, compare, op } = await import(pathToFileURL(join(checkout, "dist/src/index.js")));
const value = "v".repeat(200);
let serial = 1_000_000;
const connect = () => new Client({ endpoints: endpoint, timeoutMs: 600_000 });
let client;
let watchingClient;
let events;

const calls = {
  put: (key) => client.put(key, value),
  get: (key) => client.get(key),
  transaction: (key) =>
    client
      .txn()
      .when(compare.version(key, ">", 0))
      .do(op.put(key, value))
      .commit(),
  update: (key) => client.update(key, () => String(serial++)),
  "new key with a TTL": () => client.put(`session/${serial++}`, value, { ttlMs: 50_000 }),
  "put and its watch event": () => Promise.all([client.put("watched", value), events.next()]),
};

async function run({ call, callers, rounds, connects }) {
  if (connects) {
    await client?.close();
    client = connect();
    await client.put("first", value);
  }
  if (connects && call.includes("watch")) {
    await watchingClient?.close();
    watchingClient = connect();
    const watcher = watchingClient.watch("watched");
    await watcher.ready;
    events = watcher[Symbol.asyncIterator]();
  }
  const keys = Array.from({ length: callers }, (_, at) => `key/${1000 + at}`);
  for (let round = 0; round < rounds; round++)
    await (callers === 1 ? calls[call](keys[0]) : Promise.all(keys.map((key) => calls[call](key))));
  process.send({});
}

process.on("message", (message) => message.call && run(message));
process.send({});
