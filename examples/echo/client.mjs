// Sends each input line as a frame and prints the reply.
//
//   node examples/echo/client.mjs [port]        default: $PORT or 8888
import { createInterface } from "node:readline";
import { connectFrames } from "portal-kv/frames";

const port = Number(process.argv[2] ?? process.env.PORT ?? 8888);
try {
  const server = await connectFrames({ port });
  for await (const line of createInterface({ input: process.stdin })) {
    await server.send(1, line);
    const answer = await server.receive();
    if (answer === undefined) throw new Error("The server closed the connection");
    console.log(answer.payload.toString());
  }
  await server.close();
} catch (error) {
  console.error(error.message);
  process.exit(1); // exit even if standard input is still open
}
