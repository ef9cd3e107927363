// Determines which consumer groups lose messages when a topic is trimmed.

import type { KeyspaceClient, KeyValue } from "../../../client/index.ts";
import { decodeClaimState } from "./group-state.ts";
import { isFor, type TopicKeys } from "./topic-keys.ts";

/**
 * Counts, for each group, how many of `messages` it has not settled. Groups with none are omitted.
 */
export async function countUnread(
  client: KeyspaceClient,
  keys: TopicKeys,
  messages: readonly KeyValue[],
): Promise<Map<string, number>> {
  const { kvs } = await client.getAll({ prefix: keys.groups });
  const known = new Map(kvs.map(({ keyText, text }) => [keyText, text]));
  const counts = new Map<string, number>();
  for (const [key, at] of known) {
    const [name = "", last] = key.slice(keys.groups.length).split("/");
    const group = last === "at" ? decodeGroup(name) : undefined;
    if (group === undefined) continue;
    const own = keys.group(group);
    const { length } = messages.filter(({ keyText, createRevision }) => {
      if (createRevision <= Number(at) || !isFor(keyText, group)) return false;
      const state = known.get(own.claimOn(createRevision));
      return state === undefined || !decodeClaimState(state, 0)?.isDone;
    });
    if (length > 0) counts.set(group, length);
  }
  return counts;
}

/** Returns undefined for a key segment that another program wrote. */
function decodeGroup(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}
