// Runs a command for a watch event and waits for it to exit.

import { OperationError } from "../../../base/operation-error.ts";
import type { WatchBatch, WatchEvent } from "../../../client/watch/watch-event.ts";
import { spawnForeground } from "../../../io/process/foreground.ts";
import { goQuote } from "../../text/go-quote.ts";

/** Throws an OperationError when the command fails, which ends the watch. */
export async function runForEvent(
  words: readonly string[],
  event: WatchEvent,
  batch: WatchBatch,
  env: Readonly<Record<string, string | undefined>>,
): Promise<void> {
  using running = spawnForeground(
    { command: words, environment: { ...env, ...eventVariables(event, batch) } },
    { stdio: ["ignore", "inherit", "inherit"] },
  );
  const { child } = running;
  const problem = await new Promise<string>((resolve) => {
    child.on("error", (error) => resolve(error.message));
    child.on("exit", (code, signal) => {
      resolve(code === 0 ? "" : signal ? `killed by ${signal}` : `exit status ${code}`);
    });
  });
  if (problem !== "") {
    throw new OperationError(`command ${JSON.stringify(words)} error (${problem})`);
  }
}

function eventVariables(event: WatchEvent, batch: WatchBatch): Record<string, string> {
  const type = event.type === "put" ? "PUT" : "DELETE";
  return {
    PORTAL_WATCH_REVISION: String(event.revision),
    PORTAL_WATCH_EVENT_TYPE: type,
    // An environment variable cannot contain a NUL byte.
    PORTAL_WATCH_KEY: event.kv.keyText.replaceAll("\0", ""),
    PORTAL_WATCH_VALUE: event.kv.text.replaceAll("\0", ""),
    // etcdctl passes these as quoted strings.
    ETCD_WATCH_REVISION: String(batch.header.revision),
    ETCD_WATCH_EVENT_TYPE: goQuote(type),
    ETCD_WATCH_KEY: goQuote(event.kv.key),
    ETCD_WATCH_VALUE: goQuote(event.kv.value),
  };
}
