// Validates a report from the forwarder, which the agent does not trust.

import { z } from "zod";
import { nameSchema } from "../../shared/model/names.ts";
import {
  maxReportedRequests,
  maxRequestTextLength,
  type RequestRecord,
  requestReportSchema,
} from "../../shared/model/request-reports.ts";

export const receivedReportSchema = requestReportSchema.extend({
  /** It becomes the name of a directory. */
  worker: nameSchema,
  records: z.custom<RequestRecord[]>(
    (all) => Array.isArray(all) && all.length <= 2 * maxReportedRequests && all.every(isRecord),
  ),
});

/** Applies the rules of `requestRecordSchema`, for which zod needs 2 µs per request. */
function isRecord(record: Record<string, unknown> | null): boolean {
  const {
    at,
    method,
    host,
    path,
    status,
    latencyMs,
    bytes,
    visitor,
    instance = "",
    cause = "",
  } = record ?? {};
  const hasTimes = Number.isFinite(at) && Number.isFinite(latencyMs) && Number(latencyMs) >= 0;
  const hasTexts = [method, host, path, visitor, instance, cause].every(isText);
  return hasTimes && hasTexts && isCount(status) && isCount(bytes);
}

function isText(value: unknown): boolean {
  return typeof value === "string" && value.length <= maxRequestTextLength;
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}
