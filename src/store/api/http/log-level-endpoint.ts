// Reads and changes the log level at run time, through GET and PUT /config/local/log?level=debug.
// It requires the root role while authentication is enabled. etcd had this endpoint up to version
// 3.4.

import { isLogLevel, type Logger, logLevels } from "../../../base/log/logger.ts";
import type { CallerSource } from "../auth/callers.ts";
import { adminEndpoint } from "./admin-endpoint.ts";
import { type Endpoint, reply, textReply } from "./endpoint.ts";

export const logLevelPath = "/config/local/log";

export function logLevelEndpoint(
  log: Logger,
  callers: Pick<CallerSource, "requireRoot">,
): Endpoint {
  return adminEndpoint(callers, ({ method, query }) => {
    const { threshold } = log;
    if (threshold === undefined) return textReply(404, "this logger has no adjustable level");
    if (method !== "GET" && method !== "PUT") {
      return textReply(405, "Method Not Allowed", { allow: "GET, PUT" });
    }
    if (method === "PUT") {
      const level = (query.get("level") ?? "").toLowerCase();
      if (!isLogLevel(level)) {
        return textReply(400, `?level= must be one of ${logLevels.join(", ")}`);
      }
      threshold.level = level;
      log.named("api/log-level").warn("changed the log level", { to: level });
    }
    return reply(200, `${JSON.stringify({ level: threshold.level })}\n`, "application/json");
  });
}
