// Recognizes the keys that the scheduler writes, which the live feed hides by default.

import { keys, prefixes } from "../scheduler/shared/model/keys.ts";

const schedulerPrefixes = [
  prefixes.all,
  prefixes.logChunks,
  prefixes.artifacts,
  prefixes.artifactChunks,
  prefixes.chunkIndex,
  prefixes.doors,
  prefixes.certificates,
  keys.uploadFence,
];

export function isSchedulerKey(key: string): boolean {
  return schedulerPrefixes.some((prefix) => key.startsWith(prefix));
}

/** Whether `prefix` covers the scheduler's keys without selecting a part of them on purpose. */
export function includesSchedulerKeys(prefix: string): boolean {
  return !prefix.includes("/") && schedulerPrefixes.some((own) => own.startsWith(prefix));
}
