// Whom a command asks one by one: the endpoints that were given, or with --cluster those of all members.

import type { CommandRun } from "../command-run.ts";

export async function chosenEndpoints(
  run: CommandRun,
  flags: { readonly cluster?: boolean },
): Promise<readonly string[]> {
  if (!flags.cluster) return run.globals.endpoints;
  return run.withClient(async (client) => {
    const { members } = await client.cluster.memberList(run.callOptions);
    return members.flatMap((member) => member.clientUrls);
  });
}
