// The connection between an agent and its forwarder, which carries one JSON message per line.
//
// An upgraded agent adopts the running forwarder, because replacing it would close connections.
// Messages may therefore gain fields, but existing fields must keep their meaning.

import { createInterface } from "node:readline";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import type { Connection } from "../../io/net/network.ts";
import type { ListenerRecord } from "../model/endpoint-records.ts";
import type { Route } from "./address-table.ts";

export interface ForwarderMessage {
  /** From the agent. The first list on a connection replaces all earlier routes. */
  readonly routes?: readonly Route[];
  /** From the agent, with its first routes. A forwarder that was started for other names exits. */
  readonly agent?: string;
  readonly machine?: string;
  /** From the agent. */
  readonly mustExit?: boolean;
  /** From the forwarder. */
  readonly listener?: { readonly worker: string; readonly report?: ListenerRecord | undefined };
  /** From the forwarder, for the agent's log. */
  readonly line?: { readonly level: "info" | "warn"; readonly msg: string };
}

export interface ForwarderLink {
  readonly closed: Promise<void>;
  send(message: ForwarderMessage): void;
  close(): void;
}

/** The link closes if the peer leaves this much unread. The agent then connects again. */
const maxUnreadBytes = 32 * 1024 * 1024;

export function forwarderLink(
  connection: Connection,
  onMessage: (message: ForwarderMessage) => void,
): ForwarderLink {
  const stream = connection.handOver(Buffer.alloc(0));
  const close = () => void stream.destroy();
  stream.on("error", close).on("end", close);
  createInterface({ input: stream })
    .on("error", close)
    .on("line", (line) => onMessage(parseJsonObject(line) ?? {}));
  return {
    closed: new Promise((resolve) => stream.once("close", () => resolve())),
    send(message) {
      if (stream.writableLength > maxUnreadBytes) close();
      if (!stream.destroyed) stream.write(`${JSON.stringify(message)}\n`);
    },
    close,
  };
}

/** Applies changes to the routes of exposed instances, which are keyed by their id. */
export function mergeRoutes(routes: Map<string, Route>, changes: readonly Route[]): void {
  for (const route of changes) {
    if (route.record?.expose) routes.set(route.id, route);
    else routes.delete(route.id);
  }
}
