// The dependencies that the dashboard's routes share.

import type { FastifyRequest } from "fastify";
import type { Client } from "../../client/index.ts";
import type { SecretKeys } from "../../operations/key-files/secret-keys.ts";
import type { LoadCollector } from "../../operations/load/load-collector.ts";
import type { RequestTokens } from "../../scheduler/transfer/http/session.ts";
import type { ClusterMonitor } from "./cluster-monitor.ts";
import type { Downloads } from "./downloads.ts";

export interface RouteContext {
  readonly tokens: RequestTokens;
  readonly downloads: Downloads;
  readonly tool: string | undefined;
  readonly monitor: ClusterMonitor;
  readonly load: LoadCollector;
  readonly secrets: SecretKeys;
  tokenOf(request: FastifyRequest): Promise<string>;
  /** Returns a client that acts as the request's user, and names that user in the audit log. */
  clientOf(request: FastifyRequest): Promise<Client>;
}
