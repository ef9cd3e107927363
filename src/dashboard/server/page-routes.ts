// Serves the page's static files. The page keeps its route in the URL fragment, so the server needs
// no fallback route. `npm run build` bundles and compresses the files. Browsers may cache those with
// a content hash in their name indefinitely, but must revalidate index.html.

import type { FastifyInstance, FastifyReply } from "fastify";
import { installation } from "../../io/installation.ts";

interface PageFile {
  readonly name: string;
  readonly type: string;
  readonly body: Buffer;
  /** The gzip-compressed body, if the build produced one. */
  readonly compressed: Buffer | undefined;
  readonly isImmutable: boolean;
}

const contentTypes: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
};
const pageDirectory = "dist/dashboard";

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

/** Returns the files by name. The map is empty if the page has not been built. */
function readPageFiles(): Map<string, PageFile> {
  const files = new Map<string, PageFile>();
  const names = installation.list(pageDirectory);
  for (const name of names) {
    const type = contentTypes[name.split(".").at(-1) ?? ""];
    if (type === undefined) continue;
    const path = `${pageDirectory}/${name}`;
    const compressed = names.includes(`${name}.gz`) ? installation.read(`${path}.gz`) : undefined;
    const body = installation.read(path);
    files.set(name, { name, type, body, compressed, isImmutable: /-[A-Z0-9]{8}\./.test(name) });
  }
  return files;
}
