// Helpers shared by the worker and agent commands. These commands connect directly to the store, or
// to Transfer if the user has a deploy token.

import { randomUUID } from "node:crypto";
import { userInfo } from "node:os";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Author } from "../../scheduler/shared/changes/worker-changes.ts";
import { ControlError, needsStoreAccess } from "../../scheduler/shared/model/control-error.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { findTokenClient } from "./saved-login.ts";

type Action<Result> = (author: Author) => Promise<Result>;

/**
 * Calls `use` with the cluster's store and the name of the acting user. Converts a
 * ControlError to an OperationError.
 */
export async function withAuthor<Result>(run: CommandRun, use: Action<Result>): Promise<Result> {
  using remote = await findTokenClient(run);
  return await (remote ? remote.signIn().then(use) : withStore(run, use)).catch(
    explainControlError,
  );
}

/** Like `withAuthor`, for the commands that a deploy token may not run. */
export function withOperator<Result>(run: CommandRun, use: Action<Result>): Promise<Result> {
  return withAuthor(run, (author) => {
    if (author.isRemote) throw needsStoreAccess();
    return use(author);
  });
}

export function explainControlError(error: unknown): never {
  if (!(error instanceof ControlError)) throw error;
  throw new (error.code === "invalid" ? UsageError : OperationError)(error.message, error.hint);
}

async function withStore<Result>(run: CommandRun, use: Action<Result>): Promise<Result> {
  const [{ ClientStore }, { EventWriter }] = await Promise.all([
    import("../../scheduler/shared/store/client-store.ts"),
    import("../../scheduler/shared/store/event-writer.ts"),
  ]);
  const by = run.globals.user ?? userName();
  return run.withClient((client) => {
    const store = new ClientStore(client);
    const events = new EventWriter(randomUUID().slice(0, 8), { store, clock: systemClock });
    return use({ store, by, now: Date.now, events });
  });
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
