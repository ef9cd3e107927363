// Asks this server's agent to suspend an app. See scheduler/agent/app-suspension.ts.

import { withResolvers } from "../../base/async/with-resolvers.ts";
import { noopHandler, systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { maxSuspensionMs, suspensionSocket } from "../../scheduler/shared/protocols/suspension.ts";

/**
 * Runs `work` while the worker's app is suspended. The app resumes after `maxSuspensionMs` even if
 * `work` has not finished. Returns undefined without running it if the agent does not respond.
 */
export async function whileSuspended<Result>(
  agentFolder: string,
  worker: string,
  work: () => Promise<Result>,
): Promise<Result | undefined> {
  const path = suspensionSocket(agentFolder);
  const connection = await systemNetwork.connect({ path }).catch(() => undefined);
  if (!connection) return undefined;
  const suspended = withResolvers<boolean>();
  const closed = withResolvers<void>();
  connection.handler = {
    ...noopHandler,
    onData: () => suspended.resolve(true),
    onEnd: () => connection.destroy(),
    onClose() {
      suspended.resolve(false);
      closed.resolve();
    },
  };
  connection.write(Buffer.from(`${worker}\n`));
  try {
    if (await waitAtMost(systemClock, maxSuspensionMs, suspended.promise)) return await work();
    return undefined;
  } finally {
    // The agent closes the connection when the app runs again.
    connection.end();
    await waitAtMost(systemClock, maxSuspensionMs, closed.promise);
    connection.destroy();
  }
}
