// Serves the page's static files. The page keeps its route in the URL fragment, so the server needs
// no fallback route.

import type { FastifyInstance, FastifyReply } from "fastify";
import { type PageFile, readPageFiles } from "./page-files.ts";

const notBuiltMessage = "The dashboard's page has not been built. Run: npm run build\n";

export async function pageRoutes(server: FastifyInstance): Promise<void> {
  const files = readPageFiles();
  const index = files.get("index.html");
  server.get("/", (request, reply) => {
    if (!index) return reply.code(503).type("text/plain; charset=utf-8").send(notBuiltMessage);
    return sendFile(reply, index, request.headers["accept-encoding"]);
  });
  for (const file of files.values()) {
    if (file === index) continue;
    server.get(`/dashboard/${file.name}`, (request, reply) =>
      sendFile(reply, file, request.headers["accept-encoding"]),
    );
  }
}

function sendFile(reply: FastifyReply, file: PageFile, accepted: string | string[] = "") {
  const isCompressed = file.compressed !== undefined && /\bgzip\b/.test(String(accepted));
  reply
    .type(file.type)
    .header("cache-control", file.isImmutable ? "public, max-age=31536000, immutable" : "no-cache")
    .header("vary", "accept-encoding");
  if (isCompressed) reply.header("content-encoding", "gzip");
  return reply.send(isCompressed ? file.compressed : file.body);
}
