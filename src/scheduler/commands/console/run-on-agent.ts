// Runs a command in a console for a caller that produces its input and consumes its output itself.

import { errorText } from "../../../base/error-text.ts";
import { OperationError } from "../../../base/operation-error.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ConsoleChannel } from "../../shared/protocols/console-channel.ts";
import { connectConsole } from "./connect-console.ts";

type Consumer = (bytes: Buffer) => unknown;

export interface CommandStreams {
  /**
   * Sends the command's input. The command reads end of file only if this resolves. Otherwise it is
   * hung up, so that it cannot take a part of its input for all of it.
   */
  input?(send: (bytes: Buffer) => Promise<void>): Promise<void>;
  /** The command waits while a returned promise is pending. */
  readonly onOutput: Consumer;
  readonly onErrors: Consumer;
  /** Hangs up the command. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Returns the command's exit code once all of its output is consumed, and rejects in any other case. */
export async function runOnAgent(
  author: Pick<Author, "store" | "by">,
  worker: string,
  command: readonly string[],
  { input, onOutput, onErrors, signal }: CommandStreams,
): Promise<number> {
  const { stream, released } = await connectConsole(author, worker);
  let feeding: Promise<void> | undefined;
  await using _ = {
    [Symbol.asyncDispose]: async () => void (await Promise.all([feeding, released])),
  };
  using channel = new ConsoleChannel(stream, systemClock);
  let failure: unknown;
  const fail = (error: unknown) => {
    if (!channel.closed.aborted) failure = error;
    channel.close(new Error("the command was hung up"));
  };
  signal?.throwIfAborted();
  signal?.addEventListener("abort", () => fail(signal.reason), { signal: channel.closed });
  const feed = async () => {
    await input?.(async (bytes) => {
      await channel.sendBytes("input", bytes);
      channel.closed.throwIfAborted();
    });
    await channel.send("end");
  };
  await channel.send("start", { command, slot: "0" });
  for (let frame = await channel.receive(); frame; frame = await channel.receive()) {
    const { kind, payload } = frame;
    const fields = () => JSON.parse(String(payload));
    if (failure) break;
    if (kind === "started") feeding ??= feed().catch(fail);
    if (kind === "output") await onOutput(payload);
    if (kind === "errors") await onErrors(payload);
    if (kind === "failure") throw new OperationError(fields().message, fields().hint);
    if (kind === "exit") return fields().exitCode;
  }
  const cause = errorText(channel.closed.reason);
  throw failure ?? new OperationError(`lost the connection to the command's agent: ${cause}`);
}
