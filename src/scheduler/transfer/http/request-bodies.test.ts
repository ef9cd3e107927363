import http from "node:http";
import fastify from "fastify";
import { expect, test } from "vitest";
import { limitBodies } from "./request-bodies.ts";

test("bounds the memory of unfinished large bodies without blocking small requests", async () => {
  const bodyLimit = 1024 * 1024;
  const server = fastify({ bodyLimit, forceCloseConnections: true });
  limitBodies(server, { bodyLimit, maxBytes: 3 * bodyLimit });
  server.post("/", async () => "done");
  const address = await server.listen({ host: "127.0.0.1", port: 0 });
  const begin = (headers: http.OutgoingHttpHeaders) => {
    const options = { method: "POST", headers: { "content-type": "application/json", ...headers } };
    const request = http.request(address, options);
    request.on("error", () => {});
    const status = new Promise((resolve) =>
      request.on("response", (reply) => resolve(reply.statusCode)),
    );
    return { request, status };
  };
  const long = { "content-length": bodyLimit };
  const held = [long, long, { "transfer-encoding": "chunked" }].map(begin);
  for (const { request } of held) request.write("[");
  const refused = async () => {
    const { request, status } = begin({ "content-length": 100_000 });
    request.write("[");
    // Until the server has seen all three large requests, it admits this one and waits for the rest
    // of its body.
    const answer = await Promise.race([status, new Promise((resolve) => setTimeout(resolve, 200))]);
    request.destroy();
    return answer;
  };
  await expect.poll(refused).toBe(503);
  const short = begin({ "content-length": 2 });
  short.request.end("{}");
  expect(await short.status).toBe(200);
  for (const { request } of held) request.destroy();
  const another = async () => {
    const { request, status } = begin({ "content-length": 100_000 });
    request.end(JSON.stringify("x".repeat(99_998)));
    return status;
  };
  await expect.poll(another).toBe(200);
  await server.close();
});
