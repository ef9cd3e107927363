// A client for Caddy's admin API on a Unix socket.

import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { CaddyConfig } from "./caddy-config.ts";

const timeoutMs = 15_000;

export class CaddyAdmin {
  readonly #socketPath: string;

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  /** Resolves to undefined if Caddy is not running. */
  async config(): Promise<CaddyConfig | undefined> {
    try {
      return await this.#require("GET", "/config/");
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "ENOENT" || code === "ECONNREFUSED") return undefined;
      throw error;
    }
  }

  /** If this rejects because of the configuration, Caddy continues with its previous one. */
  async load(config: CaddyConfig): Promise<void> {
    await this.#require("POST", "/load", JSON.stringify(config));
  }

  /** Whether Caddy knows `stream_close_delay`. The API does not report Caddy's version. */
  async canDelayClose(): Promise<boolean> {
    const caddyfile = ":1\nreverse_proxy :2 {\nstream_close_delay 1s\n}\n";
    return (await this.#call("POST", "/adapt", caddyfile, "text/caddyfile")).isOk;
  }

  /** Asks Caddy to exit if it is running. Never rejects. */
  async stop(): Promise<void> {
    await this.#call("POST", "/stop").catch(() => undefined);
  }

  async #require(method: string, path: string, body?: string): Promise<object> {
    const { isOk, reply } = await this.#call(method, path, body);
    if (!isOk) throw new Error(`Caddy reports: ${reply.error}`);
    return reply;
  }

  async #call(method: string, path: string, body?: string, type = "application/json") {
    // Without Cache-Control, Caddy would skip the load of an unchanged configuration.
    const headers = { Host: "localhost", "Content-Type": type, "Cache-Control": "must-revalidate" };
    const socketPath = this.#socketPath;
    const sent = request({ socketPath, method, path, headers, agent: false, timeout: timeoutMs });
    sent.on("timeout", () => sent.destroy(new Error("Caddy does not respond; restart it")));
    sent.on("error", () => {}).end(body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return {
      isOk: response.statusCode === 200,
      reply: parseJsonObject(await text(response)) ?? {},
    };
  }
}
