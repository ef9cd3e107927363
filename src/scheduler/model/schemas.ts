// The shape of what lies under each of the scheduler's keys, by the kind that stands in the key: as JSON schema, for who
// reads or writes them from another program.

import { z } from "zod";
import type { prefixes } from "./keys.ts";
import {
  accessRecordSchema,
  agentRecordSchema,
  claimRecordSchema,
  deploymentRecordSchema,
  drainRecordSchema,
  eventRecordSchema,
  logRequestSchema,
  orderRecordSchema,
  resultRecordSchema,
  revisionRecordSchema,
  scheduleRecordSchema,
  setbackRecordSchema,
  stateRecordSchema,
  tailRecordSchema,
  usageRequestSchema,
  workerRecordSchema,
} from "./records.ts";

type Kind = Exclude<keyof typeof prefixes, "all" | "logChunks">;

/** Log chunks are bytes, and have none. */
export const recordSchemas = {
  workers: workerRecordSchema,
  revisions: revisionRecordSchema,
  deployments: deploymentRecordSchema,
  agents: agentRecordSchema,
  accesses: accessRecordSchema,
  drains: drainRecordSchema,
  claims: claimRecordSchema,
  orders: orderRecordSchema,
  states: stateRecordSchema,
  results: resultRecordSchema,
  schedules: scheduleRecordSchema,
  setbacks: setbackRecordSchema,
  events: eventRecordSchema,
  logRequests: logRequestSchema,
  usageRequests: usageRequestSchema,
  tails: tailRecordSchema,
} as const satisfies Record<Kind, z.ZodType>;

/** As whoever writes one has to fill it in: what has a default may be left out. `log-requests` is `logRequests` too. */
export function jsonSchemaOf(kind: string): object | undefined {
  const name = kind.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
  if (!Object.hasOwn(recordSchemas, name)) return undefined;
  return z.toJSONSchema(recordSchemas[name as keyof typeof recordSchemas], { io: "input" });
}
