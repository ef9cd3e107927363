// Selects the endpoints that a per-member command contacts: those in --endpoints, or every member's
// with --cluster.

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
