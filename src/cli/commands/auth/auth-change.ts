// Helpers shared by the `auth`, `user` and `role` commands.

import type { Auth } from "../../../client/auth.ts";
import type { Client } from "../../../client/client.ts";
import { isDeadlineExceeded, isUnavailable } from "../../../client/errors.ts";
import type { ResponseHeader } from "../../../client/kv/results.ts";
import type { Revocation } from "../../../scheduler/commands/cluster/lockout-warnings.ts";
import { type CommandRun, confirm, singleArgument } from "../../context/command-run.ts";
import { doneView } from "../../output/view.ts";

export interface YesFlags {
  readonly yes?: boolean | undefined;
}

/** The --yes option of every command that calls `revokeAccess`. */
export const yesOption = [
  "-y, --yes",
  "skip the confirmation if agents, Transfers or services would lose access",
] as const;

/** Makes the change, then prints `sentence` in the selected output format. */
export async function changeAuth(
  run: CommandRun,
  call: (auth: Auth, client: Client) => Promise<ResponseHeader>,
  sentence: string,
): Promise<void> {
  const header = await run.withClient((client) => call(client.auth, client));
  await run.print(doneView(header, sentence));
}

/**
 * Makes a change that may lock clients out. It first warns about the affected clients and, on a
 * terminal, asks for confirmation. Scripts are not prompted, as with etcdctl.
 */
export function revokeAccess(
  run: CommandRun,
  revocation: Revocation & YesFlags,
  call: (auth: Auth) => Promise<ResponseHeader>,
  sentence: string,
): Promise<void> {
  const change = async (auth: Auth, client: Client) => {
    const { lockoutWarnings } = await import(
      "../../../scheduler/commands/cluster/lockout-warnings.ts"
    );
    const lines = await lockoutWarnings(client, revocation).catch((error) => {
      if (isUnavailable(error) || isDeadlineExceeded(error)) throw error;
      // The warning is best effort. If the user lacks permission, the change itself reports that.
      return [];
    });
    for (const line of lines) run.cli.note(line);
    if (lines.length > 0 && !revocation.yes) await confirm(run.cli);
    return call(auth);
  };
  return changeAuth(run, change, sentence);
}

/** Returns the single name argument of a command such as `portal role delete`. */
export function oneName(kind: "role" | "user", command: string, args: readonly string[]): string {
  return singleArgument(
    args,
    `${kind} ${command} command requires ${kind} name as its argument`,
    `\`portal ${kind} list\` shows the existing ${kind}s`,
  );
}
