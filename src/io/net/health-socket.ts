// The channel between a server and `portal healthcheck`. An image's health check cannot know the
// server's ports, certificates or passwords, so the server reports its readiness on a socket of its
// own. It writes the failed checks as a JSON array and closes the connection.
//
// The socket is in Linux's abstract namespace, which needs no writable directory. Containers on the
// host's network share that namespace, so the name includes the container's mount namespace.

import { readlinkSync } from "node:fs";
import { connect, createServer } from "node:net";
import type { Logger } from "../../base/log/logger.ts";

const maxConnections = 16;
const maxReplyLength = 4096;

/**
 * Answers health checks until it is disposed of, if PORTAL_HEALTHCHECK asks for that. If it cannot
 * listen, it logs a warning.
 */
export function serveHealthSocket(
  environment: Readonly<Record<string, string | undefined>>,
  failedChecks: () => Promise<readonly string[]>,
  log: Logger,
): Disposable | undefined {
  if (environment.PORTAL_HEALTHCHECK !== "1") return undefined;
  const server = createServer(async (socket) => {
    socket.on("error", () => {});
    socket.end(JSON.stringify(await failedChecks()), () => socket.destroy());
  });
  const warn = (error: unknown) => log.warn("cannot answer `portal healthcheck`", { error });
  server.maxConnections = maxConnections;
  try {
    server.on("error", warn).listen(socketName());
  } catch (error) {
    warn(error);
  }
  return { [Symbol.dispose]: () => void server.close() };
}

/** Resolves to the server's failed checks. Rejects if no server answers within `timeoutMs`. */
export async function askHealthSocket(timeoutMs: number): Promise<readonly string[]> {
  const socket = connect(socketName()).setEncoding("utf8");
  socket.setTimeout(timeoutMs, () => socket.destroy(new Error("timed out")));
  let reply = "";
  for await (const text of socket) {
    reply += text;
    if (reply.length > maxReplyLength) break;
  }
  return JSON.parse(reply);
}

function socketName(): string {
  return `\0portal-health-${readlinkSync("/proc/self/ns/mnt")}`;
}
