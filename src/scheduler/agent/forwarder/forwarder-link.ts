// The connection between an agent and its forwarder, which carries one JSON message per line.
//
// A forwarder and its successor use the same messages (see forwarder-handover.ts). The two ends can
// be different versions of Portal, so existing fields must keep their meaning.

import { createInterface } from "node:readline";
import type { Duplex } from "node:stream";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { ListenerRecord } from "../../shared/model/endpoint-records.ts";
import type { RequestReport } from "../../shared/model/request-reports.ts";
import type { Route } from "./address-table.ts";

export interface ForwarderOptions {
  readonly agent: string;
  readonly machine: string;
  readonly dataFolder: string;
  /** The path of the socket on which the agent connects. */
  readonly socket: string;
  /** The path of the socket on which Caddy connects. */
  readonly siteSocket?: string | undefined;
  /** The ID to which a forwarder that starts as root changes. */
  readonly user?: number | undefined;
  /** Differs between forwarders whose program files or options differ. */
  readonly stamp?: string;
  /** The addresses of the listeners that a predecessor has passed on. */
  readonly inherited?: readonly string[];
}

export interface ForwarderProgram {
  readonly command: readonly string[];
  readonly options: ForwarderOptions;
}

export interface ForwarderMessage {
  /** From the agent. The first list on a connection replaces all earlier routes. */
  readonly routes?: readonly Route[];
  /** From the agent, with its first routes. A forwarder that was started for other names exits. */
  readonly agent?: string;
  readonly machine?: string;
  /** From the agent, with its first routes. A forwarder with another stamp hands over to it. */
  readonly program?: ForwarderProgram;
  /** From a successor, once it has taken over. */
  readonly isServing?: boolean;
  /** From the agent. The forwarder responds with its `requests` and an empty message. */
  readonly isPing?: boolean;
  /** From the agent. */
  readonly mustExit?: boolean;
  /** From a forwarder that the agent has not started itself, in response to its first routes. */
  readonly pid?: number;
  /** From the forwarder. */
  readonly listener?: { readonly worker: string; readonly report?: ListenerRecord | undefined };
  /** From the forwarder. */
  readonly requests?: RequestReport;
  /** From the forwarder, for the agent's log. */
  readonly line?: { readonly level: "info" | "warn"; readonly msg: string };
}

export interface ForwarderLink {
  readonly closed: Promise<void>;
  send(message: ForwarderMessage): void;
  close(): void;
}

/** The link closes if the peer leaves this much unread, or sends it in one line. The agent then connects again. */
const maxUnreadBytes = 32 * 1024 * 1024;

export function forwarderLink(
  stream: Duplex,
  onMessage: (message: ForwarderMessage) => void,
): ForwarderLink {
  const close = () => void stream.destroy();
  stream.on("error", close).on("end", close);
  let lineBytes = 0;
  stream.on("data", (chunk: Buffer) => {
    lineBytes = chunk.includes("\n") ? 0 : lineBytes + chunk.length;
    if (lineBytes > maxUnreadBytes) close();
  });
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
    if (route.record?.expose || route.record?.site) routes.set(route.id, route);
    else routes.delete(route.id);
  }
}
