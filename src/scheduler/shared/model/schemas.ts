// Maps each kind of scheduler key to the schema of its value, and exports those as JSON Schema for
// other programs.

import { z } from "zod";
import {
  eraseRequestSchema,
  logRequestSchema,
  signalRequestSchema,
  usageRequestSchema,
} from "./agent-requests.ts";
import {
  alertRecordSchema,
  openAlertRecordSchema,
  outageRecordSchema,
  webhookRecordSchema,
} from "./alerts.ts";
import { artifactRecordSchema } from "./artifact.ts";
import { backupRecordSchema } from "./backups.ts";
import { consoleRequestSchema } from "./console.ts";
import { certificateSchema, doorRecordSchema } from "./door-records.ts";
import { endpointRecordSchema, listenerRecordSchema } from "./endpoint-records.ts";
import { dataRecordSchema } from "./kept-data.ts";
import type { prefixes } from "./keys.ts";
import {
  accessRecordSchema,
  agentRecordSchema,
  claimRecordSchema,
  deploymentRecordSchema,
  drainRecordSchema,
  eventRecordSchema,
  orderRecordSchema,
  resultRecordSchema,
  revisionRecordSchema,
  scheduleRecordSchema,
  setbackRecordSchema,
  stateRecordSchema,
  tailRecordSchema,
  workerRecordSchema,
} from "./records.ts";

type Kind = Exclude<keyof typeof prefixes, "all" | "logChunks" | "artifactChunks" | "chunkIndex">;

/** Chunks of logs and artifacts are raw bytes and have no schema. */
export const recordSchemas = {
  workers: workerRecordSchema,
  revisions: revisionRecordSchema,
  deployments: deploymentRecordSchema,
  agents: agentRecordSchema,
  accesses: accessRecordSchema,
  drains: drainRecordSchema,
  data: dataRecordSchema,
  backups: backupRecordSchema,
  claims: claimRecordSchema,
  orders: orderRecordSchema,
  states: stateRecordSchema,
  endpoints: endpointRecordSchema,
  listeners: listenerRecordSchema,
  results: resultRecordSchema,
  schedules: scheduleRecordSchema,
  setbacks: setbackRecordSchema,
  outages: outageRecordSchema,
  events: eventRecordSchema,
  webhooks: webhookRecordSchema,
  alerts: alertRecordSchema,
  openAlerts: openAlertRecordSchema,
  logRequests: logRequestSchema,
  usageRequests: usageRequestSchema,
  signalRequests: signalRequestSchema,
  eraseRequests: eraseRequestSchema,
  consoleRequests: consoleRequestSchema,
  tails: tailRecordSchema,
  artifacts: artifactRecordSchema,
  doors: doorRecordSchema,
  certificates: certificateSchema,
} as const satisfies Record<Kind, z.ZodType>;

/**
 * Returns the JSON Schema for writing a record, in which fields with defaults are optional. Accepts
 * both `log-requests` and `logRequests`.
 */
export function jsonSchemaOf(kind: string): object | undefined {
  const name = kind.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
  if (!Object.hasOwn(recordSchemas, name)) return undefined;
  return z.toJSONSchema(recordSchemas[name as keyof typeof recordSchemas], { io: "input" });
}
