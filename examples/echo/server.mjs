// Sends every frame back to its sender.
//
//   node examples/echo/server.mjs [port]        default: $PORT or 8888
import { listenFrames } from "portal-kv/frames";

const port = Number(process.argv[2] ?? process.env.PORT ?? 8888);

async function echo(client) {
  for await (const { type, payload } of client) await client.send(type, payload);
}

try {
  const onError = (error) => console.error(error.message);
  const { address } = await listenFrames({ port, onError }, echo);
  console.log(`echo server on ${address}`);
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
