// 1. TCP carries an ordered stream of bytes. It does not preserve message boundaries.
//
//   node examples/learn/1-tcp.mjs
import { once } from "node:events";
import { connect, createServer } from "node:net";

/** Sends messages over a new connection, and returns the chunks in which they arrived. */
async function deliver(messages) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect(server.address().port, "127.0.0.1");
  const [receiver] = await once(server, "connection");

  client.cork(); // coalesce the writes, as a busy network would
  for (const message of messages) client.write(message);
  client.uncork();
  client.end();

  const chunks = [];
  for await (const chunk of receiver) chunks.push(chunk);
  server.close();
  return chunks;
}

const words = ["one", "two", "three"];
console.log("sent:    ", words);
console.log("received:", (await deliver(words)).map(String));

const long = "x".repeat(200_000);
const chunks = await deliver([long]);
console.log("sent:     1 message of 200,000 bytes");
console.log("received:", chunks.length > 1 ? "several chunks" : "1 chunk");
