// Drains an agent, or returns it to service.

import { keys } from "../model/keys.ts";
import type { DrainRecord } from "../model/records.ts";
import { ControlError } from "./control-error.ts";
import type { Author } from "./worker-changes.ts";

/**
 * Drains the agent, or ends the drain if `reason` is undefined. Ending a drain does not require the
 * agent to be registered.
 */
export async function drainAgent(
  { store, by, now, events }: Author,
  name: string,
  reason: string | undefined,
): Promise<void> {
  const key = keys.drain(name);
  if (reason === undefined) {
    await store.commit([], [{ delete: key }]);
    const message = `agent ${name} was returned to service by ${by}`;
    await events.write([{ kind: "drain", agent: name, message }]);
    return;
  }
  // An agent that is no longer registered may still hold claims that have to move.
  const { entries } = await store.readKeys([keys.agent(name), keys.access(name)]);
  if (entries.length === 0) throw noSuchAgent(name);
  const isGone = !entries.some((entry) => entry.key === keys.agent(name));
  const record: DrainRecord = { since: now(), by, reason, ...(isGone && { isGone }) };
  await store.commit([], [{ put: key, value: JSON.stringify(record) }]);
  const message = `agent ${name} was drained${reason ? ` (${reason})` : ""} by ${by}`;
  await events.write([{ kind: "drain", agent: name, message }]);
}

export function noSuchAgent(name: string): ControlError {
  return new ControlError("not-found", `There is no agent "${name}"`, {
    hint: "`portal agents list` shows all agents",
  });
}
