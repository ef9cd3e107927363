// Sends every frame back to its sender. It also echoes plain lines, such as those of `nc` or `telnet`.
//
//   node examples/echo/server.mjs [port]        default: $PORT or 8888
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream/promises";
import { listenFrames } from "portal-kv/frames";

const port = Number(process.argv[2] ?? process.env.PORT ?? 8888);
const host = "127.0.0.1";
const onError = (error) => console.error(error.message);

async function echo(client) {
  for await (const { type, payload } of client) await client.send(type, payload);
}

const frames = await listenFrames({ port: 0, onError }, echo);

/** A frame with a small type starts with a zero byte, and goes to `frames`. Text goes straight back. */
async function route(socket) {
  await once(socket, "readable");
  const start = socket.read();
  if (start === null) return socket.end();
  socket.unshift(start);
  if (start[0] !== 0) return pipeline(socket, socket);
  return pipeline(socket, connect({ host, port: frames.port, noDelay: true }), socket);
}

try {
  // A client may finish sending before it has read all replies.
  const server = createServer({ allowHalfOpen: true, noDelay: true });
  server.on("connection", (socket) => route(socket.on("error", () => {})).catch(onError));
  await once(server.listen(port, host), "listening");
  console.log(`echo server on ${host}:${server.address().port}`);
} catch (error) {
  const inUse = "the port is already in use. Stop the program that uses it, or choose another port";
  const cause = error.code === "EADDRINUSE" ? inUse : error.message;
  console.error(`Cannot listen on ${host}:${port}: ${cause}`);
  process.exitCode = 1;
  await frames.close();
}
