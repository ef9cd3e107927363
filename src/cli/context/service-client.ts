// Opens the long-lived client of an agent or a Transfer.

import { networkInterfaces } from "node:os";
import type { Logger } from "../../base/log/logger.ts";
import type { Client } from "../../client/client.ts";
import type { Clock } from "../../io/time/clock.ts";
import { trustedPath } from "../../operations/setup/layout.ts";
import type { CommandRun } from "./command-run.ts";

/**
 * Calls `serve` with a client, which follows the members if its settings are those of `portal setup`.
 * Any other endpoints stay as the user has written them, because they may lead to a proxy or tunnel.
 */
export async function withServiceClient(
  run: Pick<CommandRun, "globals" | "withClient">,
  userAgent: string,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
  serve: (client: Client) => Promise<void>,
): Promise<void> {
  const { endpoints, endpointsSource, caFile } = run.globals;
  if (endpointsSource === "flag" || caFile !== trustedPath)
    return run.withClient(serve, endpoints, { clock, userAgent });
  const { followMembers } = await import("../../operations/setup/cluster/follow-members.ts");
  const serveAndFollow = (client: Client) => {
    const following = followMembers({ client, clock, log, ownAddresses });
    return serve(client).finally(() => following.cancel());
  };
  return run.withClient(serveAndFollow, endpoints, {
    clock,
    userAgent,
    hasChangingEndpoints: true,
  });
}

function ownAddresses(): string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) => all.map((it) => it.address));
}
