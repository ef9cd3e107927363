// The protocol between the command line and Transfer's deploy port. A call is a POST of gzipped
// JSON. Its response has one JSON object per line, and empty lines as heartbeats.

import { z } from "zod";
import type { ControlErrorCode } from "../../shared/model/control-error.ts";
import { nameSchema, slotSchema } from "../../shared/model/names.ts";
import { maxCommitSteps } from "../../shared/store/store.ts";

export const callPath = "/deploy/v1";
/** A GET of this path and a worker's name upgrades to the protocol of protocols/console-channel.ts. */
export const consolePath = "/deploy/v1/console/";
/** A POST with a join token returns one line, whose result is the cluster's credentials. */
export const joinPath = "/deploy/v1/join";
export const callType = "application/gzip";
/** Clients after 0.5.0 send this header. They keep an update order that portal.yaml does not name. */
export const keepsOrderHeader = "portal-keeps-order";
export const heartbeatMs = 5_000;

const key = z.string().min(1).max(1024);
const revision = z.number().int().min(0);
const condition = z.union([
  z.object({ missing: key }),
  z.object({ key, createRevision: revision }),
  z.object({ key, modRevision: revision }),
]);
const bytes = z.object({ base64: z.string() }).transform((it) => Buffer.from(it.base64, "base64"));
const change = z.union([
  z.strictObject({ put: key, value: z.string().or(bytes) }),
  z.strictObject({ delete: key }),
]);

export const callSchema = z.discriminatedUnion("method", [
  z.object({ method: z.literal("describe") }),
  z.object({ method: z.literal("shortage") }),
  z.object({ method: z.literal("why"), worker: nameSchema }),
  z.object({ method: z.literal("read"), prefixes: z.array(key).max(32) }),
  z.object({ method: z.literal("readKeys"), keys: z.array(key).max(100) }),
  z.object({ method: z.literal("watch"), prefix: key, revision }),
  z.object({
    method: z.literal("commit"),
    conditions: z.array(condition).max(maxCommitSteps),
    changes: z.array(change).max(maxCommitSteps),
  }),
  z.object({
    method: z.literal("event"),
    worker: nameSchema,
    slot: slotSchema.optional(),
    message: z.string().max(1000),
  }),
  z.object({
    method: z.literal("queryAgent"),
    kind: z.enum(["logRequest", "usageRequest", "signalRequest"]),
    agent: nameSchema,
    request: z.looseObject({ worker: nameSchema.optional() }),
    subject: z.string().max(200),
    timeoutMs: z.number().min(0).max(600_000).optional(),
  }),
]);

export type Call = z.output<typeof callSchema>;

export interface ReplyLine {
  readonly result?: unknown;
  readonly error?: { code: ControlErrorCode; message: string; hint?: string };
}

/** Like JSON.stringify, but writes bytes as `{ base64 }` and ignores `toJSON` methods. */
export function encodeMessage(message: object): string {
  return JSON.stringify(message, function (this: Record<string, unknown>, name) {
    const raw = this[name];
    return raw instanceof Uint8Array ? { base64: Buffer.from(raw).toString("base64") } : raw;
  });
}

export function decodeReply(line: string): ReplyLine {
  return JSON.parse(line, (_, value) =>
    typeof value?.base64 === "string" ? Buffer.from(value.base64, "base64") : value,
  );
}
