// Helpers shared by the worker and agent commands. These commands connect directly to the store, so
// they need no Transfer server.

import { randomUUID } from "node:crypto";
import { userInfo } from "node:os";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Author } from "../../scheduler/control/worker-changes.ts";
import { type CommandRun, singleArgument } from "../commands/command-run.ts";

/**
 * Calls `use` with the cluster's store and the name of the acting user. Converts a
 * ControlError to an OperationError.
 */
export async function withAuthor<Result>(
  run: CommandRun,
  use: (author: Author) => Promise<Result>,
): Promise<Result> {
  const [{ ClientStore }, { EventWriter }, { ControlError }] = await Promise.all([
    import("../../scheduler/store/client-store.ts"),
    import("../../scheduler/events/event-writer.ts"),
    import("../../scheduler/control/control-error.ts"),
  ]);
  const by = run.globals.user ?? userName();
  try {
    return await run.withClient((client) => {
      const store = new ClientStore(client);
      const events = new EventWriter(randomUUID().slice(0, 8), { store, clock: systemClock });
      return use({ store, by, now: Date.now, events });
    });
  } catch (error) {
    if (!(error instanceof ControlError)) throw error;
    throw new (error.code === "invalid" ? UsageError : OperationError)(error.message, error.hint);
  }
}

/** Returns the command's single argument. Throws a usage error if there is not exactly one. */
export function onlyName(words: readonly string[], what: string, example: string): string {
  const problem = words.length === 0 ? `${what} is missing` : `specify only one ${what}`;
  return singleArgument(words, problem, example);
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return "unknown";
  }
}
